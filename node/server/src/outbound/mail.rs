//! One mail by SMTP. The only user of `lettre`.

use std::io::ErrorKind;
use std::time::{Duration, SystemTime};

use lettre::Address;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::message::{Mailbox, Message};
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS};
use lettre::transport::smtp::client::{Certificate, SmtpConnection, TlsParameters};
use lettre::transport::smtp::extension::{ClientId, MailBodyParameter, MailParameter};
use lettre::transport::smtp::response::Severity;
use lettre::transport::smtp::{self, commands};
use tokio::sync::{Semaphore, oneshot};

use super::Delivery;
use super::post::{Acceptance, Answer};
use crate::config::{self, MailTls};

/// Longest wait for the greeting, and for the answer to a command: RFC 5321, 4.5.3.2.
const STEP_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// Longest wait after the final dot: RFC 5321, 4.5.3.2.6. The server has the mail by then, so another try doubles it.
const END_TIMEOUT: Duration = Duration::from_secs(10 * 60);

/// Longest wait for the answer to QUIT, which changes nothing.
const QUIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Longest wait for all steps, against a server that sends its answers byte by byte.
const TIMEOUT: Duration = Duration::from_secs(3600);

/// Connections at once. Each has a thread, and a channel needs one at a time.
static CONNECTIONS: Semaphore = Semaphore::const_new(256);

const TIMED_OUT: &str = "timed out waiting for the mail server";
const NOT_SMTP: &str = "the answer of the mail server is not valid SMTP";

type Error = Box<dyn std::error::Error>;

/// A mail in plain text.
#[derive(Clone, Debug)]
pub(crate) struct Mail {
    pub(crate) to: Vec<String>,
    /// One line.
    pub(crate) subject: String,
    pub(crate) body: String,
    /// The first part of its `Message-ID`.
    pub(crate) id: String,
    /// The id of the first mail of its thread.
    pub(crate) thread: String,
    pub(crate) date: SystemTime,
}

/// Returns true for `a@example.org` and for `Name <a@example.org>`.
pub(crate) fn is_mailbox(text: &str) -> bool {
    text.parse::<Mailbox>().is_ok()
}

/// The domain that gets the mail for an address, in lower case. `None` if that is not certain: relays may send the mail
/// for `a%other.example@example.org` on to `other.example`.
pub(crate) fn domain_of(address: &str) -> Option<String> {
    let address = address.parse::<Mailbox>().ok()?.email;
    (!address.user().contains(['%', '!', '@'])).then(|| address.domain().to_ascii_lowercase())
}

impl Mail {
    /// Sends it once to `recipients`, which are all or some of its addresses.
    pub(crate) async fn send(self, recipients: Vec<String>, config: config::Mail) -> Delivery {
        let permit = CONNECTIONS.acquire().await;
        let (sender, sent) = oneshot::channel();
        // Not in the runtime's pool: disk calls and name lookups need its threads, and a shutdown waits for them.
        let thread = std::thread::Builder::new().name("mail".to_owned()).spawn(move || {
            let _permit = permit;
            let delivery = self.transmit(recipients, &config).unwrap_or_else(|error| failure(&*error).into());
            // An error only means that the caller has stopped waiting.
            let _ = sender.send(delivery);
        });
        if let Err(error) = thread {
            return failure(&error).into();
        }
        let sent = tokio::time::timeout(TIMEOUT, sent).await.ok().and_then(Result::ok);
        sent.unwrap_or_else(|| Answer::not_now(TIMED_OUT).into())
    }

    fn transmit(self, recipients: Vec<String>, config: &config::Mail) -> Result<Delivery, Error> {
        let from: Mailbox = config.from.parse()?;
        let message = self.formatted(from.clone())?;
        let mut connection = connect(config, from.email.domain(), STEP_TIMEOUT)?;
        let delivery = converse(&mut connection, from.email, recipients, &message);
        if connection.set_timeout(Some(QUIT_TIMEOUT)).is_ok() {
            connection.abort();
        }
        delivery
    }

    fn formatted(self, from: Mailbox) -> Result<Vec<u8>, Error> {
        let domain = from.email.domain().to_owned();
        // RFC 3834: vacation responders do not answer such a mail.
        let automatic =
            HeaderValue::new(HeaderName::new_from_ascii_str("Auto-Submitted"), "auto-generated".into());
        let mut message = Message::builder()
            .from(from)
            .subject(self.subject)
            .date(self.date)
            .message_id(Some(format!("<{}@{domain}>", self.id)))
            .raw_header(automatic)
            .header(ContentType::TEXT_PLAIN);
        if self.thread != self.id {
            let first = format!("<{}@{domain}>", self.thread);
            message = message.in_reply_to(first.clone()).references(first);
        }
        for to in &self.to {
            message = message.to(to.parse()?);
        }
        Ok(message.body(self.body)?.formatted())
    }
}

/// One mail transaction. That of `lettre` does not say which addresses the server has turned down.
fn converse(
    connection: &mut SmtpConnection,
    from: Address,
    recipients: Vec<String>,
    message: &[u8],
) -> Result<Delivery, Error> {
    let mut parameters = Vec::new();
    if !from.user().is_ascii() || !from.domain().is_ascii() {
        parameters.push(MailParameter::SmtpUtfEight);
    }
    if !message.is_ascii() {
        parameters.push(MailParameter::Body(MailBodyParameter::EightBitMime));
    }
    connection.command(commands::Mail::new(Some(from), parameters))?;
    let count = recipients.len();
    let mut missed = Vec::new();
    for to in recipients {
        match connection.command(commands::Rcpt::new(to.parse()?, Vec::new())) {
            Ok(_) => {}
            Err(error) if error.status().is_some() => missed.push((to, failure(&error))),
            Err(error) => return Err(error.into()),
        }
    }
    if missed.len() == count {
        return Ok(Delivery::of_parts(missed));
    }
    if connection.command(commands::Data)?.code().severity != Severity::PositiveIntermediate {
        return Err(NOT_SMTP.into());
    }
    connection.set_timeout(Some(END_TIMEOUT))?;
    let end = connection.message(message)?;
    if end.code().severity != Severity::PositiveCompletion {
        return Err(NOT_SMTP.into());
    }
    let words = format!("{} OK: {}", end.code(), end.first_line().unwrap_or_default());
    Ok(Delivery { answer: Answer::new(Acceptance::Taken, &words), missed })
}

fn failure(error: &(dyn std::error::Error + 'static)) -> Answer {
    // Unix reports the timeout of a socket as EAGAIN.
    let is_timeout = std::iter::successors(Some(error), |&error| error.source())
        .filter_map(|error| error.downcast_ref::<std::io::Error>())
        .any(|error| matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut));
    if is_timeout {
        return Answer::not_now(TIMED_OUT);
    }
    match error.downcast_ref::<smtp::Error>() {
        Some(error) if error.is_permanent() => Answer::new(Acceptance::Refused, &error.to_string()),
        // The error would quote the answer (POST-2).
        Some(error) if error.is_response() => Answer::not_now(NOT_SMTP),
        Some(_) | None => Answer::not_now(&error.to_string()),
    }
}

fn connect(config: &config::Mail, domain: &str, timeout: Duration) -> Result<SmtpConnection, Error> {
    let read = |key: &str, path: &str| {
        let bytes = std::fs::read(path).map_err(|error| format!("cannot read {key}: {error}"));
        bytes.map(|bytes| belfry_files::Text::decode(&bytes))
    };
    let (host, port) = config.server.rsplit_once(':').ok_or("mail.server has no port")?;
    let host = host.trim_matches(['[', ']']);
    let parameters = || -> Result<_, Error> {
        let mut parameters = TlsParameters::builder(host.to_owned());
        if !config.ca_file.is_empty() {
            parameters = parameters.add_root_certificate(Certificate::from_pem(
                read("mail.ca_file", &config.ca_file)?.lossy().as_bytes(),
            )?);
        }
        Ok(parameters.build_rustls()?)
    };
    let (wrapper, upgrade) = match config.tls {
        MailTls::Starttls => (None, Some(parameters()?)),
        MailTls::Tls => (Some(parameters()?), None),
        MailTls::None => (None, None),
    };
    let hello = ClientId::Domain(domain.to_owned());
    let server = (host, port.parse::<u16>()?);
    let mut connection = SmtpConnection::connect(server, Some(timeout), &hello, wrapper.as_ref(), None)?;
    if let Some(parameters) = upgrade {
        connection.starttls(&parameters, &hello)?;
    }
    if !config.user.is_empty() {
        let password = read("mail.password_file", &config.password_file)?.whole();
        let password = password.map_err(|error| format!("{}: {error}", config.password_file))?;
        let password = password.trim_end_matches(['\r', '\n']).to_owned();
        connection.auth(DEFAULT_MECHANISMS, &Credentials::new(config.user.clone(), password))?;
    }
    Ok(connection)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_server_has_timed_out() {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let server = silent.local_addr().unwrap().to_string();
        let config = config::Mail { server, tls: MailTls::None, ..Default::default() };
        let error = connect(&config, "example.org", Duration::from_millis(20)).err().unwrap();
        assert_eq!(failure(&*error), Answer::not_now(TIMED_OUT));
    }
}
