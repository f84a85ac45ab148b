//! The target of a schedule.

use belfry_schedule::Violations;
use bytes::Bytes;
use pb::target::Target as TargetKind;
use prost::Message;
use serde::Serialize;

use super::Schedule;
use crate::pb;

impl Schedule {
    /// Runs the handler of this name, which executors offer. It gets `input` as JSON. `&()` stands for no input.
    pub fn handler(mut self, name: impl Into<String>, input: &(impl Serialize + ?Sized)) -> Self {
        let payload = payload_of(input).unwrap_or_else(|why| {
            self.found
                .add("schedule.target.handler.payload", format_args!("cannot be written as JSON: {why}"));
            Bytes::new()
        });
        self.handler_with_payload(name, payload)
    }

    /// Runs the handler of this name with these bytes as its payload.
    pub fn handler_with_payload(self, name: impl Into<String>, payload: impl Into<Bytes>) -> Self {
        self.target(TargetKind::Handler(pb::HandlerTarget { handler: name.into(), payload: payload.into() }))
    }

    /// Runs a shell command on an executor of commands, `belfry executor`.
    pub fn command(self, command: impl Into<String>) -> Self {
        self.target(TargetKind::Command(pb::CommandTarget { shell: command.into(), ..Default::default() }))
    }

    /// Runs a program with its arguments, without a shell.
    pub fn argv<T: Into<String>>(self, program_and_arguments: impl IntoIterator<Item = T>) -> Self {
        let argv = program_and_arguments.into_iter().map(Into::into).collect();
        self.target(TargetKind::Command(pb::CommandTarget { argv, ..Default::default() }))
    }

    /// Sends a POST request with `body` as JSON.
    pub fn http_post(mut self, url: impl Into<String>, body: &(impl Serialize + ?Sized)) -> Self {
        let body = payload_of(body).unwrap_or_else(|why| {
            self.found.add("schedule.target.http.body", format_args!("cannot be written as JSON: {why}"));
            Bytes::new()
        });
        let json = ("Content-Type".to_owned(), "application/json".to_owned());
        let headers = if body.is_empty() { Default::default() } else { [json].into() };
        let target = pb::HttpTarget { url: url.into(), body, headers, ..Default::default() };
        self.target(TargetKind::Http(target))
    }

    /// Sends a request by [`Schedule::http_method`].
    ///
    /// ```
    /// # use belfry_sdk::Schedule;
    /// let schedule = Schedule::cron("*/5 * * * *").named("ping").url("https://shop.example/health").http_method("GET");
    /// # schedule.into_request("default").unwrap();
    /// ```
    pub fn url(self, url: impl Into<String>) -> Self {
        self.target(TargetKind::Http(pb::HttpTarget { url: url.into(), ..Default::default() }))
    }

    /// Runs the command in a container of this image. Without a command the container runs its own.
    pub fn image(mut self, image: impl Into<String>) -> Self {
        self.details.image = Some(image.into());
        self.reset("target")
    }

    /// Adds a volume to the container: `SOURCE:TARGET` or `SOURCE:TARGET:ro`. The executor must allow the source.
    pub fn volume(self, volume: impl Into<String>) -> Self {
        self.of_container(|container| container.volumes.push(volume.into()))
    }

    /// The network of the container: one that the executor allows, or `none`.
    pub fn network(self, network: impl Into<String>) -> Self {
        self.of_container(|container| container.network = network.into())
    }

    /// The most memory of the container, as in `512MiB`.
    pub fn memory(self, size: impl Into<String>) -> Self {
        self.of_container(|container| container.memory = size.into())
    }

    /// The most processors of the container, in steps of 0.01.
    pub fn cpus(self, cpus: f64) -> Self {
        self.of_container(|container| container.cpus = cpus.to_string())
    }

    /// Pulls the image anew for each attempt. The executor must allow it.
    pub fn pull(self) -> Self {
        self.of_container(|container| container.pull = true)
    }

    /// Adds a variable to the environment of the command.
    pub fn env(self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.of_command(|command| drop(command.environment.insert(name.into(), value.into())))
    }

    /// Adds a variable with the name of a secret, whose value the executor's host has.
    pub fn secret(self, name: impl Into<String>, secret: impl Into<String>) -> Self {
        self.of_command(|command| drop(command.secrets.insert(name.into(), secret.into())))
    }

    /// The folder that the command runs in.
    pub fn workdir(self, folder: impl Into<String>) -> Self {
        self.of_command(|command| command.working_directory = folder.into())
    }

    /// The Unix user that the command runs as. The executor must allow it.
    pub fn user(self, user: impl Into<String>) -> Self {
        self.of_command(|command| command.user = user.into())
    }

    /// The standard input of the command.
    pub fn stdin(self, input: impl Into<Bytes>) -> Self {
        self.of_command(|command| command.stdin = input.into())
    }

    /// The method of the request. Default: POST.
    pub fn http_method(self, method: impl Into<String>) -> Self {
        self.of_request(|request| request.method = method.into())
    }

    /// Adds a header to the request.
    pub fn header(self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.of_request(|request| drop(request.headers.insert(name.into(), value.into())))
    }

    /// Adds a header with the name of a secret, whose value the executor's host has.
    pub fn secret_header(self, name: impl Into<String>, secret: impl Into<String>) -> Self {
        self.of_request(|request| drop(request.secret_headers.insert(name.into(), secret.into())))
    }

    /// The body of the request, as it is.
    pub fn body(self, body: impl Into<Bytes>) -> Self {
        self.of_request(|request| request.body = body.into())
    }

    /// Adds a status code that counts as success. Default: 200 to 299.
    pub fn success_code(self, code: u32) -> Self {
        self.of_request(|request| request.success_codes.push(code))
    }

    /// Runs a target as the contract has it.
    pub fn target(self, target: TargetKind) -> Self {
        self.set("target", |schedule| schedule.target = Some(pb::Target { target: Some(target) }))
    }

    fn of_command(mut self, set: impl FnOnce(&mut pb::CommandTarget)) -> Self {
        set(self.details.command.get_or_insert_default());
        self
    }

    pub(super) fn of_container(mut self, set: impl FnOnce(&mut pb::ContainerTarget)) -> Self {
        set(self.details.container.get_or_insert_default());
        self
    }

    fn of_request(mut self, set: impl FnOnce(&mut pb::HttpTarget)) -> Self {
        set(self.details.request.get_or_insert_default());
        self
    }
}

/// Settings of the target. They are added last, so that the order of the methods does not matter.
#[derive(Clone, Debug, Default)]
pub(super) struct Details {
    image: Option<String>,
    container: Option<pb::ContainerTarget>,
    command: Option<pb::CommandTarget>,
    request: Option<pb::HttpTarget>,
}

impl Details {
    /// Adds the settings to a target, and notes those that belong to another kind.
    pub(super) fn add_to(self, target: &mut Option<pb::Target>, found: &mut Violations) {
        const FIELD: &str = "schedule.target";
        let target = &mut target.get_or_insert_default().target;
        let container = |image, command| {
            Some(TargetKind::Container(pb::ContainerTarget { image, command, ..Default::default() }))
        };
        match (self.image, &mut *target) {
            (None, _) => {}
            (Some(image), None) => *target = container(image, None),
            (Some(image), Some(TargetKind::Command(command))) => {
                *target = container(image, Some(command.clone()))
            }
            (Some(image), Some(TargetKind::Container(container))) => container.image = image,
            (Some(_), Some(TargetKind::Http(_) | TargetKind::Handler(_))) => {
                found.add(FIELD, "only a command runs in a container: remove `.image(…)`");
            }
        }
        match (self.container, &mut *target) {
            (None, _) | (_, None) => {}
            (Some(details), Some(TargetKind::Container(container))) => merge(container, &details),
            (Some(_), Some(TargetKind::Command(_) | TargetKind::Http(_) | TargetKind::Handler(_))) => {
                found.add(FIELD, "`volume`, `network`, `memory`, `cpus` and `pull` need an `.image(…)`");
            }
        }
        match (self.command, &mut *target) {
            (None, _) | (_, None) => {}
            (Some(details), Some(TargetKind::Command(command))) => merge(command, &details),
            (Some(details), Some(TargetKind::Container(container))) => {
                merge(container.command.get_or_insert_default(), &details);
            }
            (Some(_), Some(TargetKind::Http(_) | TargetKind::Handler(_))) => {
                found.add(
                    FIELD,
                    "only a command takes `env`, `secret`, `workdir`, `user` and `stdin`: remove them",
                );
            }
        }
        match (self.request, target) {
            (None, _) | (_, None) => {}
            (Some(details), Some(TargetKind::Http(request))) => {
                // A header of the program replaces the content type of `http_post`, however it is spelt.
                request.headers.retain(|name, _| !details.headers.keys().any(|own| own.eq_ignore_ascii_case(name)));
                merge(request, &details);
            }
            (Some(_), Some(TargetKind::Command(_) | TargetKind::Container(_) | TargetKind::Handler(_))) => found.add(
                FIELD,
                "only an HTTP request takes `http_method`, `header`, `secret_header`, `body` and `success_code`: remove them",
            ),
        }
    }
}

/// Replaces the values that `details` sets, and extends lists and maps.
fn merge<M: Message>(message: &mut M, details: &M) {
    message.merge(details.encode_to_vec().as_slice()).expect("it was just encoded");
}

/// JSON, or nothing for `null`: a handler reads no payload as `null`.
fn payload_of(input: &(impl Serialize + ?Sized)) -> Result<Bytes, serde_json::Error> {
    let json = serde_json::to_vec(input)?;
    Ok(if json == b"null" { Bytes::new() } else { json.into() })
}
