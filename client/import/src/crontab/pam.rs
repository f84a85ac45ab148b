//! The session that PAM opens for each line of cron. Belfry sets its variables, and names its other effects.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use nix::unistd::{Group, User};

use super::pam_env;
use crate::plan::Remarks;

const FOLDER: &str = "/etc/pam.d";
/// The modules that hold after cron is removed from a host: those of Debian.
const USUAL: &str = "session required pam_env.so\nsession required pam_env.so envfile=/etc/default/locale";
/// The deepest include that is followed. PAM's own limit is 16.
const DEPTH_MAX: usize = 16;
/// Modules whose effect a run does not get.
const NOT_APPLIED: [(&str, &str); 3] = [
    ("pam_umask.so", "its umask"),
    ("pam_tmpdir.so", "its own TMPDIR"),
    ("pam_namespace.so", "its own mounts"),
];

/// Modules that can keep cron from running a line, with the files of their rules.
const REFUSING: [(&str, &str); 2] =
    [("pam_access.so", "/etc/security/access.conf"), ("pam_time.so", "/etc/security/time.conf")];

/// The modules of a session in their order, each as its name and its arguments.
pub(super) struct Session(Vec<Vec<String>>);

impl Session {
    pub(super) fn of_cron() -> Self {
        let text =
            ["cron", "crond"].into_iter().find_map(|service| text_of(&Path::new(FOLDER).join(service)));
        Self(modules(text.as_deref().unwrap_or(USUAL), DEPTH_MAX))
    }

    fn arguments_of(&self, module: &str) -> impl Iterator<Item = &[String]> {
        self.0.iter().filter(move |words| words[0] == module).map(|words| &words[1..])
    }

    /// The variables that it sets for a user.
    pub(super) fn variables(&self, user: &User) -> BTreeMap<String, String> {
        let (home, shell) = (user.dir.to_string_lossy(), user.shell.to_string_lossy());
        let items = [("HOME", &*home), ("SHELL", &*shell), ("PAM_USER", &user.name)];
        let mut all = BTreeMap::new();
        for arguments in self.arguments_of("pam_env.so") {
            let file =
                |name, usual| text_of(value(arguments, name).unwrap_or(usual).as_ref()).unwrap_or_default();
            pam_env::apply_rules(&file("conffile=", "/etc/security/pam_env.conf"), &items, &mut all);
            if value(arguments, "readenv=") != Some("0") {
                pam_env::apply_settings(&file("envfile=", "/etc/environment"), &mut all);
            }
        }
        all
    }

    /// Counts each effect on the lines of a user that Belfry lacks as a change.
    pub(super) fn remark(&self, user: &User, remarks: &mut Remarks) {
        for (module, effect) in NOT_APPLIED {
            if self.arguments_of(module).next().is_some() {
                remarks.change(module, format!("cron gives the line {effect}, and Belfry does not"));
            }
        }
        for (module, file) in REFUSING {
            let has_rules =
                || lines(&text_of(file.as_ref()).unwrap_or_default()).any(|words| !words.is_empty());
            if self.arguments_of(module).any(|arguments| !arguments.is_empty() || has_rules()) {
                remarks.change(
                    module,
                    format!(
                        "its rules, as in {file}, may keep cron from running the line, and Belfry runs it"
                    ),
                );
            }
        }
        let Some(arguments) = self.arguments_of("pam_limits.so").next() else { return };
        let has_user = |group: Group| group.gid == user.gid || group.mem.contains(&user.name);
        let is_member = |group: &str| Group::from_name(group).ok().flatten().is_some_and(has_user);
        for file in value(arguments, "conf=").map_or_else(files_of_limits, |file| vec![file.into()]) {
            let set = limits(&text_of(&file).unwrap_or_default(), &user.name, is_member).join(", ");
            if !set.is_empty() {
                let meaning = format!(
                    "{} sets {set} for {}, and Belfry does not: set that with `ulimit` in the line",
                    file.display(),
                    user.name
                );
                remarks.change("limits", meaning);
            }
        }
    }
}

fn text_of(path: &Path) -> Option<String> {
    Some(belfry_files::Text::decode(&belfry_files::read_bytes(path).ok()?).lossy())
}

fn value<'a>(arguments: &'a [String], name: &str) -> Option<&'a str> {
    arguments.iter().rev().find_map(|argument| argument.strip_prefix(name))
}

/// The words of each line, without comments.
fn lines(text: &str) -> impl Iterator<Item = Vec<&str>> {
    text.lines().map(|line| line.split('#').next().unwrap_or_default().split_whitespace().collect())
}

fn modules(text: &str, depth: usize) -> Vec<Vec<String>> {
    let mut all = Vec::new();
    for words in lines(text) {
        match words[..] {
            [] | ["password", ..] => {}
            ["@include", file] | [_, "include" | "substack", file] if depth > 0 => {
                all.extend(modules(&text_of(&Path::new(FOLDER).join(file)).unwrap_or_default(), depth - 1));
            }
            _ => {
                let mut rest = words.into_iter().skip_while(|word| !word.ends_with(".so"));
                let name = rest.next().and_then(|path| path.rsplit('/').next());
                all.extend(name.map(|name| [name].into_iter().chain(rest).map(str::to_owned).collect()));
            }
        }
    }
    all
}

fn files_of_limits() -> Vec<PathBuf> {
    let further = fs::read_dir("/etc/security/limits.d").into_iter().flatten().flatten().map(|it| it.path());
    let mut all: Vec<_> = further.filter(|file| file.extension().is_some_and(|it| it == "conf")).collect();
    all.push("/etc/security/limits.conf".into());
    all.sort();
    all
}

/// The limits that a file sets for a user. A range of ids counts for each user.
fn limits(text: &str, user: &str, is_member: impl Fn(&str) -> bool) -> Vec<String> {
    let applies = |domain: &str| match domain.strip_prefix('@') {
        _ if domain == user || domain.contains(':') => true,
        // Groups and wildcards do not hold for root.
        _ if user == "root" => false,
        Some(group) => is_member(group),
        None => domain == "*",
    };
    let mut all = Vec::new();
    for words in lines(text) {
        if let [domain, _, item, _] = words[..]
            && applies(domain)
            && !item.ends_with("logins")
            && !all.iter().any(|known| known == item)
        {
            all.push(item.to_owned());
        }
    }
    all
}

/// The reason why PAM refuses the lines of a user. Only root can tell.
pub(super) fn refusal(user: &str, now: i64) -> Option<String> {
    is_expired_in(&text_of("/etc/shadow".as_ref())?, user, now / 86_400_000)
        .then(|| format!("the account or the password of {user} has expired: see `chage -l {user}`"))
}

fn is_expired_in(shadow: &str, user: &str, today: i64) -> bool {
    let Some(line) = shadow.lines().find(|line| line.split(':').next() == Some(user)) else { return false };
    let days = |field| line.split(':').nth(field)?.parse::<i64>().ok().filter(|days| *days >= 0);
    let (changed, age_max, ends) = (days(2), days(4), days(7));
    ends.is_some_and(|ends| ends <= today)
        || changed == Some(0)
        || changed.zip(age_max).is_some_and(|(changed, age_max)| today - changed > age_max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modules_are_read_with_their_arguments() {
        let text = "# pam_a.so\n-session [success=1 default=ignore] /lib/pam_env.so readenv=0 # all\npassword required pam_b.so\n";
        assert_eq!(modules(text, 0), [["pam_env.so", "readenv=0"]]);
    }

    #[test]
    fn limits_hold_for_their_domains() {
        let text = "#* soft core 0\n* soft nofile 8192\n* hard nofile 8192\n@shops - as 900\nroot - nproc 9\n* - maxlogins 2\n";
        assert_eq!(limits(text, "shop", |group| group == "shops"), ["nofile", "as"]);
        assert_eq!(limits(text, "anna", |_| false), ["nofile"]);
        assert_eq!(limits(text, "root", |_| true), ["nproc"]);
    }

    #[test]
    fn an_account_expires_by_its_day_or_its_password() {
        let shadow = "a:!:100:0:99999:7:::\nb:!:100:0:99999:7::200:\nc:x:0:0:99999:7:::\nd:x:100:0:90:7:::\ne:*:::::::\n";
        let expired = |today| ["a", "b", "c", "d", "e", "f"].map(|user| is_expired_in(shadow, user, today));
        assert_eq!(expired(190), [false, false, true, false, false, false]);
        assert_eq!(expired(200), [false, true, true, true, false, false]);
    }
}
