//! Flags for the target of a schedule: a command, a container, an HTTP request or a handler.

use belfry_schedule::{SIGNED_HTTP, SignedTarget, defaults};
use belfry_sdk::pb;
use clap::Args;

use super::replace;
use crate::commands::entries::{self, Change, Keyed};
use crate::exit::Failure;
use crate::text;

#[derive(Clone, Debug, Default, PartialEq, Args)]
#[command(next_help_heading = "What")]
pub(super) struct TargetArgs {
    /// Command for /bin/sh -c.
    #[arg(long, value_name = "SHELL", group = "what")]
    command: Option<String>,
    /// Run the program and the arguments after `--`, without a shell.
    #[arg(long, requires = "program")]
    argv: bool,
    /// Program and arguments.
    #[arg(last = true, value_name = "PROGRAM", group = "what")]
    program: Vec<String>,
    /// Image of the container that runs the command, or `none`. Without a command the container runs its own.
    #[arg(long, value_name = "IMAGE", conflicts_with_all = ["http_post", "url", "handler"])]
    image: Option<String>,
    #[command(flatten)]
    container: ContainerArgs,
    /// HTTP POST to this URL.
    #[arg(long, value_name = "URL", group = "what")]
    http_post: Option<String>,
    /// HTTP request to this URL, by --http-method.
    #[arg(long, value_name = "URL", group = "what")]
    url: Option<String>,
    /// Sign the request with the key of this name (`belfry executor --signing-keys`), and follow a 202 to its result;
    /// or `none`. A signed request is always a POST, and has no success codes.
    #[arg(long, value_name = "KEY")]
    sign: Option<String>,
    /// Method of the HTTP request.
    #[arg(long, value_name = "METHOD", conflicts_with = "http_post")]
    http_method: Option<String>,
    /// Handler that executors registered with the SDK.
    #[arg(long, value_name = "NAME", group = "what")]
    handler: Option<String>,
    /// Environment variable for the command; repeatable.
    #[arg(long, value_name = "KEY=VALUE", value_parser = entries::pair)]
    env: Vec<Keyed>,
    /// Environment variable set from a named secret on the executor's host (`belfry executor --secrets`);
    /// repeatable.
    #[arg(long, value_name = "KEY=SECRET", value_parser = entries::pair)]
    secret: Vec<Keyed>,
    /// Folder that the command runs in; `~` is the home of the user that it runs as, but not in a container.
    #[arg(long, value_name = "DIR")]
    workdir: Option<String>,
    /// Unix user that the command runs as; the executor must allow it.
    #[arg(long, value_name = "USER")]
    user: Option<String>,
    /// Standard input of the command: text, or @FILE.
    #[arg(long, value_name = "TEXT|@FILE")]
    stdin: Option<String>,
    /// Header of the HTTP request; repeatable.
    #[arg(long, value_name = "NAME:VALUE", value_parser = entries::header)]
    header: Vec<Keyed>,
    /// HTTP header set from a named secret, as with --secret; repeatable.
    #[arg(long, value_name = "NAME=SECRET", value_parser = entries::pair)]
    secret_header: Vec<Keyed>,
    /// Body of the HTTP request: text, or @FILE.
    #[arg(long, value_name = "TEXT|@FILE")]
    body: Option<String>,
    /// Status code that counts as success; repeatable. Default: 200-299.
    #[arg(long = "success-code", value_name = "CODE", value_parser = status)]
    success_codes: Vec<Change<u32>>,
    /// Payload for the handler: text, or @FILE.
    #[arg(long, value_name = "TEXT|@FILE")]
    payload: Option<String>,
}

/// The options of a container.
#[derive(Clone, Debug, Default, PartialEq, Args)]
struct ContainerArgs {
    /// Path of the host or named volume that the container mounts; repeatable. The executor must allow it.
    #[arg(long = "volume", value_name = "SOURCE:TARGET[:ro]")]
    volumes: Vec<Change<String>>,
    /// Network of the container: one that the executor allows, or `none`.
    #[arg(long, value_name = "NETWORK")]
    network: Option<String>,
    /// Memory limit of the container, as in 512MiB.
    #[arg(long, value_name = "SIZE")]
    memory: Option<String>,
    /// CPU limit of the container, as in 0.5.
    #[arg(long, value_name = "N")]
    cpus: Option<String>,
    /// Pull the image for each attempt. The executor must allow it.
    #[arg(long, overrides_with = "no_pull")]
    pull: bool,
    /// Pull the image only if the host lacks it, which is the default.
    #[arg(long, overrides_with = "pull")]
    no_pull: bool,
}

impl ContainerArgs {
    fn apply(&self, container: &mut pb::ContainerTarget) -> Result<(), Failure> {
        let mount_point = |volume: &String| volume.split(':').nth(1).unwrap_or(volume).to_owned();
        entries::edit("--volume", &mut container.volumes, &self.volumes, mount_point)?;
        replace(&mut container.network, self.network.as_ref());
        replace(&mut container.memory, self.memory.as_ref());
        replace(&mut container.cpus, self.cpus.as_ref());
        container.pull = self.pull || container.pull && !self.no_pull;
        Ok(())
    }
}

impl TargetArgs {
    pub(super) fn apply(&self, target: &mut Option<pb::Target>) -> Result<bool, Failure> {
        use pb::target::Target;
        let current = target.take().and_then(|target| target.target);
        let is_about_http = self.kind() == Some(TargetKind::Http) || self.has_http_details();
        let (changed, is_changed) = match (self.kind(), current) {
            (Some(TargetKind::Http) | None, Some(Target::Handler(current)))
                if current.handler == SIGNED_HTTP && is_about_http =>
            {
                let signed = SignedTarget::read(&current.payload)
                    .map_err(|error| Failure::usage(format!("{error}; replace it with --payload")))?;
                (Some(self.http(signed.to_plain(), Some(signed.key))?), true)
            }
            (Some(TargetKind::Command), Some(current @ (Target::Command(_) | Target::Container(_)))) => {
                (Some(self.command(current)?), true)
            }
            (Some(TargetKind::Command), _) => {
                (Some(self.command(Target::Command(Default::default()))?), true)
            }
            (Some(TargetKind::Http), Some(Target::Http(current))) => (Some(self.http(current, None)?), true),
            (Some(TargetKind::Http), _) => (Some(self.http(pb::HttpTarget::default(), None)?), true),
            (Some(TargetKind::Handler), Some(Target::Handler(current))) => {
                (Some(self.handler(current)?), true)
            }
            (Some(TargetKind::Handler), _) => (Some(self.handler(pb::HandlerTarget::default())?), true),
            (None, current) => match (self.has_details(), current) {
                (false, current) => (current, false),
                (true, Some(current @ (Target::Command(_) | Target::Container(_)))) => {
                    (Some(self.command(current)?), true)
                }
                (true, Some(Target::Http(current))) => (Some(self.http(current, None)?), true),
                (true, Some(Target::Handler(current))) => (Some(self.handler(current)?), true),
                // Leave the target empty: `create` then reports that it is missing.
                (true, None) => (None, false),
            },
        };
        *target = changed.map(|changed| pb::Target { target: Some(changed) });
        Ok(is_changed)
    }

    /// The kind of target that the flags name, if any.
    fn kind(&self) -> Option<TargetKind> {
        if self.command.is_some() || !self.program.is_empty() || self.image.is_some() {
            Some(TargetKind::Command)
        } else if self.http_post.is_some() || self.url.is_some() {
            Some(TargetKind::Http)
        } else {
            self.handler.is_some().then_some(TargetKind::Handler)
        }
    }

    fn has_details(&self) -> bool {
        self.has_command_details() || self.has_http_details() || self.payload.is_some()
    }

    fn has_command_details(&self) -> bool {
        !self.env.is_empty()
            || !self.secret.is_empty()
            || self.workdir.is_some()
            || self.user.is_some()
            || self.stdin.is_some()
            || self.container != ContainerArgs::default()
    }

    fn has_http_details(&self) -> bool {
        !self.header.is_empty()
            || !self.secret_header.is_empty()
            || self.body.is_some()
            || !self.success_codes.is_empty()
            || self.http_method.is_some()
            || self.sign.is_some()
    }

    /// Changes a command, on the host or in a container.
    fn command(&self, current: pb::target::Target) -> Result<pb::target::Target, Failure> {
        use pb::target::Target;
        let (mut container, mut target) = match current {
            Target::Command(command) => (pb::ContainerTarget::default(), command),
            Target::Container(mut container) => {
                let command = container.command.take();
                (container, command.unwrap_or_default())
            }
            Target::Http(_) | Target::Handler(_) => Default::default(),
        };
        if self.has_http_details() || self.payload.is_some() {
            let message = "--sign, --header, --secret-header, --body, --success-code, --http-method and --payload do not apply to a command";
            return Err(Failure::usage(message));
        }
        if let Some(shell) = &self.command {
            (target.shell, target.argv) = (shell.clone(), Vec::new());
        }
        if !self.program.is_empty() {
            (target.shell, target.argv) = (String::new(), self.program.clone());
        }
        entries::edit_map("--env", &mut target.environment, &self.env, str::to_owned)?;
        entries::edit_map("--secret", &mut target.secrets, &self.secret, str::to_owned)?;
        replace(&mut target.working_directory, self.workdir.as_ref());
        replace(&mut target.user, self.user.as_ref());
        if let Some(stdin) = &self.stdin {
            target.stdin = content(stdin)?.into();
        }
        replace(&mut container.image, self.image.as_ref());
        self.container.apply(&mut container)?;
        match container.image.as_str() {
            "" | "none" if self.container == ContainerArgs::default() => Ok(Target::Command(target)),
            "" | "none" => {
                Err(Failure::usage("--volume, --network, --memory, --cpus and --pull need an --image"))
            }
            _ => Ok(Target::Container(pb::ContainerTarget { command: Some(target), ..container })),
        }
    }

    /// Changes a request. One that is signed with `key` stays signed, unless `--sign none` is given.
    fn http(&self, mut target: pb::HttpTarget, key: Option<String>) -> Result<pb::target::Target, Failure> {
        if self.has_command_details() || self.payload.is_some() {
            let message = "--env, --secret, --workdir, --user, --stdin, --payload and container flags do not apply to an HTTP request";
            return Err(Failure::usage(message));
        }
        self.edit_success_codes(&mut target)?;
        if let Some(url) = &self.http_post {
            (target.url, target.method) = (url.clone(), "POST".to_owned());
        }
        replace(&mut target.url, self.url.as_ref());
        replace(&mut target.method, self.http_method.as_ref());
        let any_case = str::to_ascii_lowercase;
        entries::edit_map("--header", &mut target.headers, &self.header, any_case)?;
        entries::edit_map("--secret-header", &mut target.secret_headers, &self.secret_header, any_case)?;
        if let Some(body) = &self.body {
            target.body = content(body)?.into();
        }
        match self.sign.clone().or(key) {
            Some(key) if key != "none" => self.signed(target, key),
            _ => Ok(pb::target::Target::Http(target)),
        }
    }

    /// The default codes of a stored request are entries like any other. A new request has those that the flags name.
    fn edit_success_codes(&self, stored: &mut pb::HttpTarget) -> Result<(), Failure> {
        let codes = &mut stored.success_codes;
        if codes.is_empty() && !stored.url.is_empty() {
            codes.extend(defaults::SUCCESS_CODES);
        }
        entries::edit_allowed("--success-code", (&mut *codes, "200 to 299"), &self.success_codes)?;
        if codes.iter().copied().eq(defaults::SUCCESS_CODES) {
            codes.clear();
        }
        Ok(())
    }

    fn signed(&self, plain: pb::HttpTarget, key: String) -> Result<pb::target::Target, Failure> {
        if self.http_method.is_some() || !self.success_codes.is_empty() {
            return Err(Failure::usage("--http-method and --success-code do not apply to a signed request"));
        }
        let signed =
            SignedTarget::from_plain(plain, key).map_err(|error| Failure::usage(error.to_string()))?;
        Ok(pb::target::Target::Handler(signed.to_handler()))
    }

    fn handler(&self, mut target: pb::HandlerTarget) -> Result<pb::target::Target, Failure> {
        if self.has_command_details() || self.has_http_details() {
            let message = "a handler takes only --payload, not command or HTTP flags";
            return Err(Failure::usage(message));
        }
        replace(&mut target.handler, self.handler.as_ref());
        if let Some(payload) = &self.payload {
            target.payload = content(payload)?.into();
        }
        Ok(pb::target::Target::Handler(target))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TargetKind {
    Command,
    Http,
    Handler,
}

fn status(typed: &str) -> Result<Change<u32>, String> {
    let code = |code: &str| code.parse().ok().filter(|code| (100..=599).contains(code));
    Change::parse(typed, |typed| code(typed).ok_or_else(|| "write a status from 100 to 599".to_owned()))
}

fn content(argument: &str) -> Result<Vec<u8>, Failure> {
    text::content(argument).map_err(Failure::usage)
}
