//! The options of a container: volumes, a network, limits, and pulling anew. Nodes check them with these functions,
//! and executors read them with the same ones.

use belfry_proto::v1 as pb;

use crate::Violations;

/// The handler of a container with options. Older executors would drop the options, and do not offer it.
pub const WITH_OPTIONS: &str = "container+options";

/// The least limit of memory that docker accepts.
const MEMORY_MIN: u64 = 6 << 20;

/// Returns true if a container has more than an image and a command.
pub fn has_options(container: &pb::ContainerTarget) -> bool {
    let pb::ContainerTarget { image: _, command: _, volumes, network, memory, cpus, pull } = container;
    *pull || !volumes.is_empty() || [network, memory, cpus].iter().any(|option| !option.is_empty())
}

/// A path of the host or a named volume, and its place in the container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Volume<'a> {
    /// An absolute path of the host, or the name of a volume.
    pub source: &'a str,
    /// An absolute path in the container.
    pub target: &'a str,
    /// True if the container cannot write to it.
    pub is_read_only: bool,
}

impl<'a> Volume<'a> {
    /// Reads `SOURCE:TARGET`, with `:ro` or `:rw` behind it.
    pub fn parse(text: &'a str) -> Result<Self, &'static str> {
        let parts: Vec<&str> = text.splitn(4, ':').collect();
        let ([source, target] | [source, target, "ro" | "rw"]) = parts[..] else {
            return Err("must be SOURCE:TARGET or SOURCE:TARGET:ro, without a colon in a path");
        };
        if !target.starts_with('/') || target.trim_matches('/').is_empty() {
            return Err("must name an absolute path in the container, as in /srv/backup:/backup");
        }
        check_source(source).and(check_source(target))?;
        Ok(Self { source, target, is_read_only: parts.get(2) == Some(&"ro") })
    }
}

/// Checks a path or the name of a volume. The engine would read a comma or a quote as the start of another option.
pub fn check_source(source: &str) -> Result<(), &'static str> {
    if source.contains([',', '"', ':']) || source.contains(char::is_control) || source.trim() != source {
        Err("has a comma, a colon, a quote or a stray space in a path: use a symbolic link with a plain name")
    } else if source.split('/').any(|part| part == "..") {
        Err("has `..` in a path: write the path without it")
    } else if source.starts_with('/') || is_name(source) {
        Ok(())
    } else {
        Err("must begin with an absolute path of the host or the name of a volume")
    }
}

/// Checks the name of a network. This excludes the engines' other forms, such as `container:db`.
pub fn check_network(network: &str) -> Result<(), &'static str> {
    is_name(network).then_some(()).ok_or("must be the name of a network: letters, digits, `-`, `_` and `.`")
}

fn is_name(name: &str) -> bool {
    name.starts_with(|sign: char| sign.is_ascii_alphanumeric())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

/// Reads a size, such as `500MiB`, as bytes.
pub fn size(text: &str) -> Result<u64, &'static str> {
    let units = [("KiB", 10), ("MiB", 20), ("GiB", 30), ("TiB", 40)];
    let read = |(unit, shift): (&str, u32)| {
        let number: u64 = text.strip_suffix(unit)?.trim_end().parse().ok()?;
        number.checked_mul(1 << shift)
    };
    units.into_iter().find_map(read).ok_or("must be a whole number with its unit, as in 500MiB or 4GiB")
}

/// Reads a limit of memory as bytes.
pub fn memory(text: &str) -> Result<u64, &'static str> {
    Some(size(text)?).filter(|bytes| *bytes >= MEMORY_MIN).ok_or("must be 6MiB or more")
}

/// Reads a number of processors, such as `0.5`, as hundredths: the step of docker.
pub fn cpus(text: &str) -> Result<u64, &'static str> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let hundredths = format!("{whole}{fraction:0<2}").parse::<u32>().ok();
    let hundredths = hundredths.filter(|hundredths| *hundredths > 0 && fraction.len() <= 2);
    hundredths.map(u64::from).ok_or("must be a number of processors from 0.01, as in 0.5 or 2")
}

pub(crate) fn check_options(container: &pb::ContainerTarget, found: &mut Violations) {
    const FIELD: &str = "schedule.target.container";
    let mut targets = std::collections::BTreeSet::new();
    for (index, volume) in container.volumes.iter().enumerate() {
        let field = format!("{FIELD}.volumes[{index}]");
        if let Some(volume) = found.take(&field, Volume::parse(volume))
            && !targets.insert(std::path::Path::new(volume.target))
        {
            found.add(field, "has the same mount point as an earlier volume: choose another");
        }
    }
    for (name, text, checked) in [
        ("network", &container.network, check_network(&container.network)),
        ("memory", &container.memory, memory(&container.memory).map(drop)),
        ("cpus", &container.cpus, cpus(&container.cpus).map(drop)),
    ] {
        if !text.is_empty() {
            found.take(format_args!("{FIELD}.{name}"), checked);
        }
    }
}
