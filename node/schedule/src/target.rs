//! The target of a schedule.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use belfry_proto::v1 as pb;
use pb::target::Target as TargetKind;
use prost::Message as _;

use crate::violations::PAYLOAD_TOO_LARGE;
use crate::{Reader, SignedTarget, Violations, defaults, names};

/// Handlers that stand for targets of their own in the contract.
pub const COMMAND: &str = "command";
/// See [`COMMAND`].
pub const HTTP: &str = "http";
/// See [`COMMAND`]. Users may offer a handler of this name themselves.
pub const CONTAINER: &str = "container";
/// The handler of a schedule that stands for an adopted CronJob of Kubernetes.
pub const CRON_JOB: &str = "kubernetes.cronjob";

/// The most bytes of one argument, or of one variable with its name: the limit of Linux (`MAX_ARG_STRLEN` of
/// execve(2), which counts the NUL at the end) with pages of 4 KiB.
const ARGUMENT_BYTES_MAX: usize = 128 * 1024 - 1;
/// Limit on the names of secrets, which are files.
pub(crate) const SECRET_NAME_BYTES_MAX: usize = 128;

impl Reader<'_> {
    /// Reads `target`. One that is stored already may have longer arguments than [`ARGUMENT_BYTES_MAX`],
    /// which work with large pages.
    pub(crate) fn target(&self, given: Option<pb::Target>, found: &mut Violations) -> Option<pb::Target> {
        const FIELD: &str = "schedule.target";
        if given
            .as_ref()
            .zip(self.stored.target.as_ref())
            .is_some_and(|(given, stored)| is_same(given, stored))
        {
            return self.stored.target.clone();
        }
        let Some(kind) = given.as_ref().and_then(|target| target.target.as_ref()) else {
            found.add(FIELD, "is required: give command, http, container or handler");
            return None;
        };
        let (field, size) = match kind {
            TargetKind::Command(command) => ("command", command.encoded_len()),
            TargetKind::Http(http) => ("http", http.encoded_len()),
            TargetKind::Container(container) => ("container", container.encoded_len()),
            TargetKind::Handler(handler) => ("handler.payload", handler.payload.len()),
        };
        let max = self.limits.payload_bytes_max;
        if size > max {
            // Its content is not checked: that could take long.
            let why = format_args!(
                "has {size} bytes: at most {max} are accepted (limits.payload_bytes_max); pass a reference to larger data"
            );
            found.add_for(format_args!("{FIELD}.{field}"), why, PAYLOAD_TOO_LARGE);
            return None;
        }
        match kind {
            TargetKind::Command(command) => check_command(command, found),
            TargetKind::Http(http) => check_http("schedule.target.http.", http, found),
            TargetKind::Container(container) => check_container(container, found),
            TargetKind::Handler(handler) => self.check_handler(handler, found),
        }
        let stored =
            self.stored.target.as_ref().and_then(|it| it.target.as_ref()).map(void_names).unwrap_or_default();
        for (part, why) in void_names(kind).difference(&stored) {
            let within = if matches!(kind, TargetKind::Container(_)) { ".command" } else { "" };
            found.add(format_args!("{FIELD}.{field}{within}{part}"), why);
        }
        given
    }

    fn check_handler(
        &self,
        pb::HandlerTarget { handler, payload }: &pb::HandlerTarget,
        found: &mut Violations,
    ) {
        const FIELD: &str = "schedule.target.handler.handler";
        found.take(FIELD, names::check_segment("handler", handler, self.limits.name_bytes_max));
        if handler == COMMAND || handler == HTTP {
            found.add(FIELD, format_args!("`{handler}` is a stock handler: use schedule.target.{handler}"));
        }
        // The credentials in any other text could not be masked.
        if handler == crate::SIGNED_HTTP {
            found.take("schedule.target.handler.payload", crate::signed::fields(payload));
        }
    }
}

/// The reasons why variables or headers of a target would have no effect, each with the end of its path. Those that are stored already may stay.
fn void_names(target: &TargetKind) -> BTreeSet<(&'static str, String)> {
    let of_command = |command: &pb::CommandTarget| {
        let names = command.environment.keys().map(|name| (".environment", name));
        let names = names.chain(command.secrets.keys().map(|name| (".secrets", name)));
        let why =
            |name| format!("the name `{name:.80}` has white space: write only NAME=value, without `export`");
        names
            .filter(|(_, name)| name.contains(char::is_whitespace))
            .map(|(part, name)| (part, why(name)))
            .collect()
    };
    let of_request = |request: &pb::HttpTarget| {
        let mut seen = BTreeSet::new();
        let names = [&request.headers, &request.secret_headers].into_iter().flat_map(BTreeMap::keys);
        let twice = names.map(|name| name.to_ascii_lowercase()).filter(|name| !seen.insert(name.clone()));
        twice
            .map(|name| {
                ("", format!("has the header `{name:.80}` twice, because case does not count: keep one"))
            })
            .collect()
    };
    match target {
        TargetKind::Command(command) => of_command(command),
        TargetKind::Container(container) => container.command.as_ref().map(of_command).unwrap_or_default(),
        TargetKind::Http(request) => of_request(request),
        TargetKind::Handler(_) => BTreeSet::new(),
    }
}

/// To write the default method out, or to leave it out, is no edit.
fn is_same(given: &pb::Target, stored: &pb::Target) -> bool {
    let written_out = |request: &pb::HttpTarget| {
        let mut request = request.clone();
        defaults::write_out_request(&mut request);
        request
    };
    match (&given.target, &stored.target) {
        (Some(TargetKind::Http(given)), Some(TargetKind::Http(stored))) => {
            written_out(given) == written_out(stored)
        }
        _other => given == stored,
    }
}

/// The handler of a target that needs secrets, or `None` if it needs none. Executors that cannot read any do not
/// offer it.
pub fn handler_with_secrets(target: &TargetKind) -> Option<&'static str> {
    match target {
        TargetKind::Command(command) if !command.secrets.is_empty() => Some("command+secrets"),
        TargetKind::Http(http) if !http.secret_headers.is_empty() => Some("http+secrets"),
        TargetKind::Command(_) | TargetKind::Http(_) | TargetKind::Container(_) | TargetKind::Handler(_) => {
            None
        }
    }
}

/// The host that a plain or a signed request goes to. `None` for other handlers.
pub fn requested_host(handler: &str, payload: &[u8]) -> Option<String> {
    let url = match handler {
        HTTP | "http+secrets" => pb::HttpTarget::decode(payload).ok()?.url,
        crate::SIGNED_HTTP => SignedTarget::read(payload).ok()?.url,
        _other => return None,
    };
    url.parse::<http::Uri>().ok()?.host().map(str::to_ascii_lowercase)
}

/// Checks the names of secrets, and that none of their variables or headers has a value beside it.
fn check_secrets<'a>(
    field: &str,
    secrets: &BTreeMap<String, String>,
    is_set: impl Fn(&str) -> bool + 'a,
    found: &mut Violations,
) {
    for (of, name) in secrets {
        found.take(
            format_args!("{field}[{of:.80}]"),
            names::check_segment("secret", name, SECRET_NAME_BYTES_MAX),
        );
        if is_set(of) {
            found.add(field, format_args!("`{of:.80}` has a value, too: give it one of the two"));
        }
    }
}

fn check_command(command: &pb::CommandTarget, found: &mut Violations) {
    const FIELD: &str = "schedule.target.command";
    if command.argv.is_empty() && command.shell.is_empty() {
        found.add(FIELD, "is empty: give argv or shell");
    }
    if command.argv.first().is_some_and(String::is_empty) {
        found.add(format_args!("{FIELD}.argv[0]"), "is empty: name a program");
    }
    check_words(FIELD, command, found);
}

fn check_container(container: &pb::ContainerTarget, found: &mut Violations) {
    let image = &container.image;
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || b"._-/:@".contains(&byte);
    if !image.starts_with(|sign: char| sign.is_ascii_alphanumeric()) || !image.bytes().all(fits) {
        let why = "is not the name of an image: write it as in registry.example/backup:3";
        found.add("schedule.target.container.image", why);
    }
    if let Some(command) = &container.command {
        if !command.secrets.is_empty() {
            let why = "are not supported for containers: provide them through the engine or the image";
            found.add("schedule.target.container.command.secrets", why);
        }
        if !command.working_directory.is_empty() && !command.working_directory.starts_with('/') {
            let why = "must be an absolute path in the container, as in /data";
            found.add("schedule.target.container.command.working_directory", why);
        }
        for (name, _) in command.environment.iter().filter(|(_, value)| value.contains(['\n', '\r'])) {
            let why = "has a line break, which cannot be passed to a container: encode the value";
            found.add(format_args!("schedule.target.container.command.environment[{name:.80}]"), why);
        }
        check_words("schedule.target.container.command", command, found);
    }
    crate::container::check_options(container, found);
}

/// Checks the words that a process is started with.
fn check_words(of: &str, command: &pb::CommandTarget, found: &mut Violations) {
    let field = |name: &str| format!("{of}.{name}");
    if !command.argv.is_empty() && !command.shell.is_empty() {
        found.add(of, "has both argv and shell: give one of them");
    }
    // The operating system ends texts at a NUL.
    let mut plain = |name: &str, text: &str| {
        if text.contains('\0') {
            found.add(field(name), "contains a NUL character: remove it");
        }
    };
    command.argv.iter().for_each(|argument| plain("argv", argument));
    plain("shell", &command.shell);
    plain("working_directory", &command.working_directory);
    plain("user", &command.user);
    command.environment.values().for_each(|value| plain("environment", value));
    let mut short = |name: &dyn Display, size: usize| {
        if size > ARGUMENT_BYTES_MAX {
            let why = format_args!(
                "has {size} bytes, and the limit for one argument or variable is {ARGUMENT_BYTES_MAX}: pass it in stdin or in a file"
            );
            found.add(format_args!("{of}.{name}"), why);
        }
    };
    for (index, argument) in command.argv.iter().enumerate() {
        short(&format_args!("argv[{index}]"), argument.len());
    }
    short(&"shell", command.shell.len());
    for (name, value) in &command.environment {
        short(&format_args!("environment[{name:.80}]"), name.len() + "=".len() + value.len());
    }
    check_secrets(&field("secrets"), &command.secrets, |name| command.environment.contains_key(name), found);
    for name in command.environment.keys().chain(command.secrets.keys()) {
        if name.is_empty() || name.contains(['=', '\0']) {
            found.add(field("environment"), format_args!("`{name}` is not the name of a variable"));
        }
    }
}

/// Checks a request. `prefix` stands before the names of its fields.
pub(crate) fn check_http(prefix: &str, target: &pb::HttpTarget, found: &mut Violations) {
    let field = |name: &str| format!("{prefix}{name}");
    let url = target.url.parse::<http::Uri>().ok();
    let scheme = url.as_ref().and_then(http::Uri::scheme_str);
    if !matches!(scheme, Some("http" | "https")) {
        found.add(field("url"), "is not a URL that begins with http:// or https://");
    }
    if !target.method.is_empty() && target.method.parse::<http::Method>().is_err() {
        found.add(field("method"), "is not a method: write GET, POST, PUT, …, or leave it empty for POST");
    }
    for (name, value) in &target.headers {
        if name.parse::<http::HeaderName>().is_err()
            || http::HeaderValue::from_bytes(value.as_bytes()).is_err()
        {
            found.add(
                field("headers"),
                format_args!("`{name:.80}` has a name or a value that HTTP does not allow"),
            );
        }
    }
    let is_set = |name: &str| target.headers.keys().any(|header| header.eq_ignore_ascii_case(name));
    check_secrets(&field("secret_headers"), &target.secret_headers, is_set, found);
    for name in target.secret_headers.keys() {
        if name.parse::<http::HeaderName>().is_err() {
            found.add(field("secret_headers"), format_args!("`{name:.80}` is not the name of a header"));
        }
    }
    for code in &target.success_codes {
        if !(100..=599).contains(code) {
            found.add(field("success_codes"), format_args!("{code} is not a status code: use 100 to 599"));
        }
    }
}
