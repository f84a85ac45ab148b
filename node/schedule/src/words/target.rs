//! Targets in a line.

use std::collections::BTreeMap;

use belfry_proto::v1 as pb;
use pb::target::Target;

use crate::SignedTarget;

/// The work of a schedule in one line.
pub fn short(target: Option<&pb::Target>) -> String {
    if let Some(signed) = signed(target) {
        return format!("signed http {}", signed.url);
    }
    match target.and_then(|target| target.target.as_ref()) {
        Some(Target::Command(command)) => command_in_short(command),
        Some(Target::Container(pb::ContainerTarget { image, command, .. })) => {
            let given = command.as_ref().filter(|own| !own.shell.is_empty() || !own.argv.is_empty());
            let command = given.map(|command| format!(": {}", command_in_short(command)));
            format!("image {image}{}", command.unwrap_or_default())
        }
        Some(Target::Http(http)) => format!("http {} {}", http.method, http.url),
        Some(Target::Handler(handler)) => format!("handler {}", handler.handler),
        None => "?".to_owned(),
    }
}

fn command_in_short(command: &pb::CommandTarget) -> String {
    if command.shell.is_empty() {
        format!("argv {:?}", command.argv)
    } else {
        format!("shell {}", command.shell)
    }
}

/// The folder, user and variables of a command and the options of a container, where they are not the default, and
/// the secrets of a target.
pub fn circumstances(target: Option<&pb::Target>) -> Vec<String> {
    if let Some(signed) = signed(target) {
        let mut parts = vec![format!("key {}", signed.key)];
        parts.extend(secrets(&signed.secret_headers));
        return parts;
    }
    match target.and_then(|target| target.target.as_ref()) {
        Some(Target::Command(command)) => of_command(command),
        Some(Target::Container(container)) => {
            let pb::ContainerTarget { image: _, command, volumes, network, memory, cpus, pull } = container;
            let volumes = volumes.iter().map(|volume| ("volume", volume));
            let options = volumes.chain([("network", network), ("memory", memory), ("cpus", cpus)]);
            let options = options.filter(|(_, value)| !value.is_empty());
            let options = options.map(|(word, value)| format!("{word} {value}"));
            let pull = pull.then(|| "pulled for each attempt".to_owned());
            command.iter().flat_map(of_command).chain(options).chain(pull).collect()
        }
        Some(Target::Http(http)) => secrets(&http.secret_headers).collect(),
        Some(Target::Handler(_)) | None => Vec::new(),
    }
}

fn signed(target: Option<&pb::Target>) -> Option<SignedTarget> {
    SignedTarget::of(target?.target.as_ref()?)?.ok()
}

fn of_command(command: &pb::CommandTarget) -> Vec<String> {
    let named = [("in", &command.working_directory), ("as user", &command.user)];
    let named = named.iter().filter(|(_, value)| !value.is_empty());
    let mut parts: Vec<String> = named.map(|(word, value)| format!("{word} {value}")).collect();
    if !command.environment.is_empty() {
        let names: Vec<&str> = command.environment.keys().map(String::as_str).collect();
        parts.push(format!("with {}", names.join(", ")));
    }
    parts.extend(secrets(&command.secrets));
    parts
}

fn secrets(secrets: &BTreeMap<String, String>) -> impl Iterator<Item = String> {
    secrets.iter().map(|(name, secret)| format!("{name} from secret {secret}"))
}
