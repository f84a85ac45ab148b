//! The options that the executor's host allows its containers, and their arguments for the engine.
//!
//! - CONTAINER-7: a container mounts only a source that the host names, and never a path below one. A container that
//!   writes to a folder could replace such a path by a symbolic link, between any check and the mount.

use std::path::Path;

use belfry_schedule::container::{self, Volume};
use belfry_sdk::pb;

/// The options that schedules may ask for. The default allows no volume, no other network and no pull.
#[derive(Clone, Debug, Default)]
pub struct Allowance {
    /// The paths of the host and the named volumes that containers may mount.
    pub volumes: Vec<AllowedVolume>,
    /// The networks that containers may join, beside `none`.
    pub networks: Vec<String>,
    /// The most bytes of memory of a container, and the limit of one that names none.
    pub memory_max: Option<u64>,
    /// The most hundredths of a processor of a container, and the limit of one that names none.
    pub cpus_max: Option<u64>,
    /// True if a schedule may have its image pulled for each attempt.
    pub pull: bool,
}

/// A source that containers may mount.
#[derive(Clone, Debug)]
pub struct AllowedVolume {
    source: String,
    is_read_only: bool,
}

impl std::str::FromStr for AllowedVolume {
    type Err = &'static str;

    /// Reads `SOURCE` or `SOURCE:ro`.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let source = text.strip_suffix(":ro").unwrap_or(text);
        container::check_source(source)?;
        Ok(Self { source: source.to_owned(), is_read_only: source != text })
    }
}

impl Allowance {
    /// Refuses a path that leads through a folder to which containers may write (CONTAINER-7).
    pub fn check(&self) -> Result<(), String> {
        let paths = || self.volumes.iter().filter(|volume| volume.source.starts_with('/'));
        let real = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
        for AllowedVolume { source: outer, .. } in paths().filter(|volume| !volume.is_read_only) {
            let folder = real(Path::new(outer));
            let mut others =
                paths().map(|volume| Path::new(&volume.source)).filter(|path| *path != Path::new(outer));
            if let Some(inner) =
                others.find(|path| path.ancestors().any(|part| real(part).starts_with(&folder)))
            {
                return Err(format!(
                    "--allow-volume {} is inside {outer}, where a container could replace it by a link to any path: allow only one of them, or {outer}:ro",
                    inner.display()
                ));
            }
        }
        Ok(())
    }

    /// The arguments of `create` for the options of a target, or the reason why it may not have them.
    pub(super) fn arguments(&self, target: &pb::ContainerTarget) -> Result<Vec<String>, String> {
        let mut arguments: Vec<_> =
            target.volumes.iter().map(|text| self.mount(text)).collect::<Result<_, _>>()?;
        match target.network.as_str() {
            "" => {}
            network if network == "none" || self.networks.iter().any(|allowed| allowed == network) => {
                arguments.push(format!("--network={network}"));
            }
            network => return Err(needs(&format!("--allow-network {network}"))),
        }
        if let Some(bytes) = limit("memory", &target.memory, container::memory, self.memory_max)? {
            // Without the second option the container gets as much again in swap.
            arguments.extend([format!("--memory={bytes}"), format!("--memory-swap={bytes}")]);
        }
        if let Some(hundredths) = limit("cpus", &target.cpus, container::cpus, self.cpus_max)? {
            arguments.push(format!("--cpus={}.{:02}", hundredths / 100, hundredths % 100));
        }
        if target.pull {
            arguments
                .push(self.pull.then(|| "--pull=always".to_owned()).ok_or_else(|| needs("--allow-pull"))?);
        }
        Ok(arguments)
    }

    /// The argument for a volume. Unlike `--volume`, `--mount` does not create a folder that the host lacks.
    fn mount(&self, text: &str) -> Result<String, String> {
        let Volume { source, target, is_read_only } =
            Volume::parse(text).map_err(|why| format!("the volume {text:?} {why}"))?;
        let allowed = self.volumes.iter().find(|allowed| {
            Path::new(&allowed.source) == Path::new(source) && (is_read_only || !allowed.is_read_only)
        });
        let (mode, option) = if is_read_only { (":ro", ",readonly") } else { ("", "") };
        let source = &allowed.ok_or_else(|| needs(&format!("--allow-volume {source}{mode}")))?.source;
        let kind = if source.starts_with('/') { "bind" } else { "volume" };
        Ok(format!("--mount=type={kind},source={source},target={target}{option}"))
    }
}

/// The limit that a target asks for, or else that of the host.
fn limit(
    name: &str,
    text: &str,
    read: fn(&str) -> Result<u64, &'static str>,
    max: Option<u64>,
) -> Result<Option<u64>, String> {
    if text.is_empty() {
        return Ok(max);
    }
    let asked = read(text).map_err(|why| format!("{name} {why}"))?;
    if max.is_some_and(|max| asked > max) {
        return Err(needs(&format!("--container-{name}-max {text}")));
    }
    Ok(Some(asked))
}

fn needs(flag: &str) -> String {
    format!(
        "this executor does not allow what the container asks for: change the schedule, or start the executor with {flag}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allowing(volumes: &[&str]) -> Allowance {
        Allowance {
            volumes: volumes.iter().map(|text| text.parse().unwrap()).collect(),
            ..Allowance::default()
        }
    }

    #[test]
    fn container_7_only_a_named_source_is_mounted() {
        let allowance = allowing(&["/srv/out", "/srv/in:ro", "cache"]);
        let mount = |text: &str| allowance.mount(text);
        assert_eq!(mount("/srv//out/:/a b").unwrap(), "--mount=type=bind,source=/srv/out,target=/a b");
        assert_eq!(mount("/srv/in:/in:ro").unwrap(), "--mount=type=bind,source=/srv/in,target=/in,readonly");
        assert_eq!(mount("cache:/cache:rw").unwrap(), "--mount=type=volume,source=cache,target=/cache");
        for (text, words) in [
            ("/srv/in:/in", "with --allow-volume /srv/in"),
            ("/srv/out/link:/x", "with --allow-volume /srv/out/link"),
            ("/srv/outer:/x:ro", "with --allow-volume /srv/outer:ro"),
            ("/cache:/x", "with --allow-volume /cache"),
            ("/srv/out/../in:/x", "`..`"),
            ("/srv/out:/x,source=/srv/in", "a comma"),
            ("/srv/out:/x\nsource=/srv/in", "a comma"),
            ("/srv/out:/x:rshared", "must be SOURCE:TARGET"),
            ("./out:/x", "absolute path of the host"),
        ] {
            assert!(mount(text).unwrap_err().contains(words), "{text}: {:?}", mount(text));
        }
        assert!(Allowance::default().mount("/srv/out:/x").is_err());
    }

    #[test]
    fn container_7_a_source_inside_a_writable_one_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| format!("{}/{name}", folder.path().display());
        std::fs::create_dir_all(at("data/in")).unwrap();
        std::fs::create_dir(at("other")).unwrap();
        std::os::unix::fs::symlink(at("data/in"), at("into")).unwrap();
        std::os::unix::fs::symlink(at("other"), at("data/out-of")).unwrap();
        for inner in ["data/in", "data/later", "into", "data/out-of"] {
            assert!(
                allowing(&[&at("data"), &at(inner)]).check().unwrap_err().contains("is inside"),
                "{inner}"
            );
            assert_eq!(allowing(&[&at("data:ro"), &at(inner)]).check(), Ok(()), "{inner}");
        }
        assert_eq!(allowing(&[&at("data"), &at("data:ro"), &at("other"), "data"]).check(), Ok(()));
    }

    #[test]
    fn networks_limits_and_pulls_go_as_far_as_the_host_allows() {
        let host = Allowance {
            networks: vec!["shop".into()],
            memory_max: Some(1 << 30),
            cpus_max: Some(200),
            ..Allowance::default()
        };
        let ask = |host: &Allowance, [network, memory, cpus]: [&str; 3], pull| {
            let [network, memory, cpus] = [network, memory, cpus].map(str::to_owned);
            let target = pb::ContainerTarget { network, memory, cpus, pull, ..Default::default() };
            host.arguments(&target).map(|arguments| arguments.join(" "))
        };
        assert_eq!(
            ask(&host, [""; 3], false).unwrap(),
            "--memory=1073741824 --memory-swap=1073741824 --cpus=2.00"
        );
        assert_eq!(
            ask(&host, ["shop", "8MiB", "0.05"], false).unwrap(),
            "--network=shop --memory=8388608 --memory-swap=8388608 --cpus=0.05"
        );
        let pulling = Allowance { pull: true, ..Allowance::default() };
        assert_eq!(
            ask(&pulling, ["none", "", "64"], true).unwrap(),
            "--network=none --cpus=64.00 --pull=always"
        );
        for (options, pull, flag) in [
            (["host", "", ""], false, "--allow-network host"),
            (["container:shop", "", ""], false, "--allow-network container:shop"),
            (["", "2GiB", ""], false, "--container-memory-max 2GiB"),
            (["", "", "2.01"], false, "--container-cpus-max 2.01"),
            ([""; 3], true, "--allow-pull"),
        ] {
            assert!(ask(&host, options, pull).unwrap_err().ends_with(flag), "{flag}");
        }
    }
}
