//! One mail by SMTP. The only user of `lettre`.

use std::time::{Duration, SystemTime};

use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::message::{Mailbox, Message};
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::{SmtpTransport, Transport as _};

use super::post::{Answer, Verdict};
use crate::config::{self, MailTls};

/// Longest wait for each answer of the server.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);

/// Longest wait for all of them.
const TIMEOUT: Duration = Duration::from_secs(60);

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
    /// Sends it once.
    pub(crate) async fn send(self, config: config::Mail) -> Answer {
        let sending = tokio::task::spawn_blocking(move || {
            self.transmit(&config).unwrap_or_else(|error| Answer::not_now(&error.to_string()))
        });
        let sent = tokio::time::timeout(TIMEOUT, sending).await.ok().and_then(Result::ok);
        sent.unwrap_or_else(|| Answer::not_now("the mail server did not answer within a minute"))
    }

    fn transmit(self, config: &config::Mail) -> Result<Answer, Error> {
        let from: Mailbox = config.from.parse()?;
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
        Ok(match transport(config, domain)?.send(&message.body(self.body)?) {
            Ok(answer) => Answer::new(
                Verdict::Taken,
                &format!("{} OK: {}", answer.code(), answer.first_line().unwrap_or_default()),
            ),
            Err(error) if error.is_permanent() => Answer::new(Verdict::Refused, &error.to_string()),
            // The error would quote the answer (POST-2).
            Err(error) if error.is_response() => {
                Answer::not_now("the answer of the mail server is not valid SMTP")
            }
            Err(error) => Answer::not_now(&error.to_string()),
        })
    }
}

fn transport(config: &config::Mail, domain: String) -> Result<SmtpTransport, Error> {
    let read =
        |key: &str, path: &str| std::fs::read(path).map_err(|error| format!("cannot read {key}: {error}"));
    let (host, port) = config.server.rsplit_once(':').ok_or("mail.server has no port")?;
    let host = host.trim_matches(['[', ']']);
    let parameters = || -> Result<_, Error> {
        let mut parameters = TlsParameters::builder(host.to_owned());
        if !config.ca_file.is_empty() {
            parameters = parameters
                .add_root_certificate(Certificate::from_pem(&read("mail.ca_file", &config.ca_file)?)?);
        }
        Ok(parameters.build_rustls()?)
    };
    let tls = match config.tls {
        MailTls::Starttls => Tls::Required(parameters()?),
        MailTls::Tls => Tls::Wrapper(parameters()?),
        MailTls::None => Tls::None,
    };
    let mut transport = SmtpTransport::builder_dangerous(host)
        .port(port.parse()?)
        .tls(tls)
        // One address that is gone must not silence the others.
        .allow_partial_recipients(true)
        .hello_name(ClientId::Domain(domain))
        .timeout(Some(STEP_TIMEOUT));
    if !config.user.is_empty() {
        let password = String::from_utf8(read("mail.password_file", &config.password_file)?)?;
        let password = password.trim_end_matches(['\r', '\n']).to_owned();
        transport = transport.credentials(Credentials::new(config.user.clone(), password));
    }
    Ok(transport.build())
}
