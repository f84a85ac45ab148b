//! The handlers that an executor offers, with the guards of its host. They hold whatever the cluster says.

use std::path::PathBuf;

use belfry_schedule::{CRON_JOB, SIGNED_FOLLOW, SIGNED_HTTP};
use belfry_sdk::executor::{ExecutorBuilder, Handler, Outcome, RunContext};

use crate::command::{HostCommandHandler, OfHost, Users, check};
use crate::{
    COMMAND, CONTAINER, CommandHandler, ContainerHandler, CronJobHandler, HTTP, HttpHandler, JOB, JobHandler,
    OutputFolder, ProgramHandler, Secrets, SignedHandler,
};

/// Handlers, and what they may do.
#[derive(Clone, Debug, Default)]
pub struct Offer {
    /// Runs commands.
    pub commands: Option<CommandHandler>,
    /// Makes HTTP requests.
    pub http: Option<HttpHandler>,
    /// Makes signed HTTP requests.
    pub signed: Option<SignedHandler>,
    /// Runs containers.
    pub containers: Option<ContainerHandler>,
    /// Runs Jobs of Kubernetes.
    pub jobs: Option<JobHandler>,
    /// Runs the Jobs of adopted CronJobs. It needs `jobs`.
    pub cron_jobs: Option<CronJobHandler>,
    /// Programs, by the names of their handlers.
    pub programs: Vec<(String, ProgramHandler)>,
    /// The users that commands, programs and containers may run as. Empty: all that the executor may become.
    pub users: Vec<String>,
    /// The secrets for commands and HTTP requests.
    pub secrets: Option<Secrets>,
    /// The namespaces whose runs are carried out. Empty: all of them.
    pub namespaces: Vec<String>,
    /// The folder for whole outputs, except those of Jobs: Kubernetes keeps the logs of their pods.
    pub outputs: Option<OutputFolder>,
}

impl Offer {
    /// The names of the handlers.
    pub fn handlers(&self) -> Vec<String> {
        let Self { commands, http, signed, containers, jobs, cron_jobs, programs, .. } = self;
        let stock = [
            (commands.is_some(), COMMAND),
            (http.is_some(), HTTP),
            (signed.is_some(), SIGNED_HTTP),
            (containers.is_some(), CONTAINER),
            (jobs.is_some(), JOB),
            (cron_jobs.is_some(), CRON_JOB),
        ];
        let stock = stock.into_iter().filter(|(is_offered, _)| *is_offered).map(|(_, name)| name.to_owned());
        stock.chain(programs.iter().map(|(name, _)| name.clone())).collect()
    }

    /// The kinds of work that may run as root if the executor is root.
    pub fn work_as_root(&self) -> Vec<&'static str> {
        if !Users::new(self.users.clone()).allow_root() {
            return Vec::new();
        }
        self.work_on_the_host()
    }

    /// The kinds of work that could read the secrets or signing keys of another namespace than their own.
    pub fn work_near_foreign_secrets(&self) -> Vec<&'static str> {
        let has_none = self.signed.is_none() && self.secrets.is_none();
        if has_none || (self.namespaces.len() == 1 && self.foreign_secrets().is_empty()) {
            return Vec::new();
        }
        self.work_on_the_host()
    }

    /// The folders with secrets or signing keys of the namespaces that this executor does not serve.
    pub fn foreign_secrets(&self) -> Vec<PathBuf> {
        if self.namespaces.is_empty() {
            return Vec::new();
        }
        let tops =
            self.signed.iter().map(SignedHandler::key_folder).chain(self.secrets.iter().map(Secrets::folder));
        let folders = tops.flat_map(crate::secrets::namespace_folders);
        folders.filter(|folder| !self.namespaces.iter().any(|served| folder.ends_with(served))).collect()
    }

    fn work_on_the_host(&self) -> Vec<&'static str> {
        let kinds = [
            (self.commands.is_some(), "commands"),
            (!self.programs.is_empty(), "programs"),
            (self.containers.is_some(), "containers"),
        ];
        kinds.into_iter().filter(|(is_offered, _)| *is_offered).map(|(_, kind)| kind).collect()
    }

    /// Adds the handlers to an executor.
    #[must_use]
    pub fn to(self, builder: ExecutorBuilder) -> ExecutorBuilder {
        let Self {
            commands,
            http,
            signed,
            containers,
            jobs,
            cron_jobs,
            programs,
            users,
            secrets,
            namespaces,
            outputs,
        } = self;
        let builder = namespaces.into_iter().fold(builder, ExecutorBuilder::namespace);
        let (mut offering, users) = (Offering { builder, outputs }, Users::new(users));
        // Only executors with secrets get the runs that need some.
        let with_secrets = |handler: &str| format!("{handler}+secrets");
        if let Some(commands) = commands {
            let commands =
                HostCommandHandler(commands, OfHost { secrets: secrets.clone(), users: users.clone() });
            if secrets.is_some() {
                offering.add(&with_secrets(COMMAND), commands.clone());
            }
            offering.add(COMMAND, commands);
            let of_host = OfHost { secrets: secrets.clone(), users: users.clone() };
            offering.builder = offering.builder.checker(move |asked| check(of_host.clone(), asked));
        }
        if let Some(http) = http {
            if let Some(secrets) = &secrets {
                offering.add(&with_secrets(HTTP), http.clone().secrets(secrets.clone()));
            }
            offering.add(HTTP, http);
        }
        if let Some(mut signed) = signed {
            if let Some(secrets) = secrets {
                signed = signed.secrets(secrets);
            }
            offering.add(SIGNED_FOLLOW, signed.clone());
            offering.add(SIGNED_HTTP, signed);
        }
        if let Some(containers) = containers {
            let containers = containers.of(users.clone());
            offering.add(belfry_schedule::container::WITH_OPTIONS, containers.clone());
            offering.add(CONTAINER, containers);
        }
        for (name, program) in programs {
            offering.add(&name, program.of(users.clone()));
        }
        match jobs {
            Some(jobs) => {
                offering.builder = offering.builder.abort_after(JobHandler::ABORT_AFTER);
                offering.outputs = None;
                offering.add(JOB, jobs);
                cron_jobs.into_iter().for_each(|handler| offering.add(CRON_JOB, handler));
                offering.builder
            }
            None => offering.builder,
        }
    }
}

struct Offering {
    builder: ExecutorBuilder,
    outputs: Option<OutputFolder>,
}

impl Offering {
    fn add(&mut self, name: &str, handler: impl Handler) {
        let handler = Kept { handler, outputs: self.outputs.clone() };
        self.builder = std::mem::take(&mut self.builder).handler(name, handler);
    }
}

/// A handler whose outputs may be kept.
struct Kept<H> {
    handler: H,
    outputs: Option<OutputFolder>,
}

impl<H: Handler> Handler for Kept<H> {
    async fn run(&self, run: RunContext) -> Outcome {
        if let Some(outputs) = &self.outputs {
            outputs.keep(&run);
        }
        self.handler.run(run).await
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use belfry_sdk::executor::RunName;
    use belfry_sdk::pb;
    use prost::Message as _;

    use super::*;

    async fn outcome(handler: &impl Handler, payload: Vec<u8>) -> (Outcome, String) {
        let name = RunName::parse("namespaces/shop/schedules/s/runs/r".to_owned()).unwrap();
        let run = RunContext::for_trial(name, payload);
        let output = run.output.clone();
        let outcome = handler.run(run).await;
        (outcome, String::from_utf8_lossy(&output.bytes()).into_owned())
    }

    fn command(shell: &str) -> pb::CommandTarget {
        pb::CommandTarget { shell: shell.to_owned(), ..Default::default() }
    }

    #[test]
    fn root_is_named_for_the_work_that_may_run_as_root() {
        let offer = |users: &[&str]| Offer {
            programs: vec![("p".to_owned(), ProgramHandler::new("/bin/true"))],
            containers: Some(ContainerHandler::new("docker")),
            users: users.iter().map(|user| (*user).to_owned()).collect(),
            ..Offer::default()
        };
        for users in [&[][..], &["nobody", "root"], &["0"]] {
            assert_eq!(offer(users).work_as_root(), ["programs", "containers"]);
        }
        assert!(offer(&["nobody"]).work_as_root().is_empty());
        assert!(Offer::default().work_as_root().is_empty());
    }

    #[test]
    fn secrets_and_signing_keys_share_a_host_with_the_work_of_one_namespace_at_most() {
        check_foreign(|folder| Offer { signed: SignedHandler::new(folder).ok(), ..Offer::default() });
        check_foreign(|folder| Offer { secrets: Secrets::new(folder).ok(), ..Offer::default() });
    }

    fn check_foreign(with_folder: impl Fn(&std::path::Path) -> Offer) {
        let folder = tempfile::tempdir().unwrap();
        let mut offer = with_folder(folder.path());
        assert!(offer.work_near_foreign_secrets().is_empty());
        offer.commands = Some(CommandHandler::new());
        assert_eq!(offer.work_near_foreign_secrets(), ["commands"]);
        offer.namespaces.push("shop".to_owned());
        assert!(offer.work_near_foreign_secrets().is_empty());
        for namespace in ["shop", "billing", "..data", "empty"] {
            std::fs::create_dir(folder.path().join(namespace)).unwrap();
            if namespace != "empty" {
                std::fs::write(folder.path().join(namespace).join("jobs"), "").unwrap();
            }
        }
        assert_eq!(
            (offer.work_near_foreign_secrets(), offer.foreign_secrets()),
            (vec!["commands"], vec![folder.path().join("billing")])
        );
        offer.namespaces.push("billing".to_owned());
        assert_eq!(offer.work_near_foreign_secrets(), ["commands"]);
    }

    #[belfry_limit::test]
    async fn a_program_runs_as_an_allowed_user_or_not_at_all() {
        let program = ProgramHandler::new("/usr/bin/whoami").of(Users::new(vec!["nobody".to_owned()]));
        let (ended, output) = outcome(&program, Vec::new()).await;
        if nix::unistd::Uid::effective().is_root() {
            assert_eq!(output, "nobody\n", "{ended:?}");
        } else {
            assert!(output.contains("may not become the user"), "{output}");
        }
    }

    #[belfry_limit::test]
    async fn commands_run_as_the_users_of_the_host_alone() {
        let own = nix::unistd::User::from_uid(nix::unistd::Uid::effective()).unwrap().unwrap().name;
        let of = |users: &[&str]| OfHost {
            users: Users::new(users.iter().map(|user| (*user).to_owned()).collect()),
            ..OfHost::default()
        };
        let (done, _) =
            outcome(&HostCommandHandler(CommandHandler::new(), of(&[&own])), command("true").encode_to_vec())
                .await;
        assert!(matches!(done, Outcome::SucceededWith { .. }), "{done:?}");
        for user in ["", own.as_str()] {
            let target = pb::CommandTarget { user: user.to_owned(), ..command("true") };
            let handler = HostCommandHandler(CommandHandler::new(), of(&["somebody"]));
            let (refused, _) = outcome(&handler, target.encode_to_vec()).await;
            assert!(
                matches!(&refused, Outcome::FailedForGood { message, .. } if message.contains("--allow-user")),
                "{refused:?}"
            );
        }
    }

    #[belfry_limit::test]
    async fn a_command_gets_its_secrets_and_its_output_hides_them() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("shop")).unwrap();
        std::fs::write(folder.path().join("shop/db"), "correct horse\n").unwrap();
        let secrets = Some(Secrets::new(folder.path()).unwrap());
        let target = pb::CommandTarget {
            secrets: [("PGPASSWORD".to_owned(), "db".to_owned())].into(),
            ..command("echo \"${#PGPASSWORD} $PGPASSWORD\"")
        };
        let handler = HostCommandHandler(CommandHandler::new(), OfHost { secrets, ..OfHost::default() });
        assert_eq!(outcome(&handler, target.encode_to_vec()).await.1, "13 [secret db]\n");
        let (refused, _) = outcome(&CommandHandler::new(), target.encode_to_vec()).await;
        assert!(
            matches!(&refused, Outcome::Failed { message, .. } if message.contains("--secrets DIR")),
            "{refused:?}"
        );
    }

    #[belfry_limit::test]
    async fn a_program_gets_the_payload_as_its_input() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("program");
        std::fs::write(&path, "#!/bin/sh\necho \"$# $BELFRY_ATTEMPT\"\ncat\n").unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o700)).unwrap();
        let (done, output) = outcome(&ProgramHandler::new(path), b"input".to_vec()).await;
        assert!(matches!(done, Outcome::SucceededWith { .. }), "{done:?}");
        assert_eq!(output, "0 1\ninput");
        let (failed, _) = outcome(&ProgramHandler::new("/nowhere"), Vec::new()).await;
        assert!(
            matches!(&failed, Outcome::Failed { message, .. } if message.starts_with("cannot start /nowhere"))
        );
    }
}
