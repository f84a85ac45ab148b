//! `belfry key`: the file with the cluster key.

use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use belfry_trust::{Authority, ClusterKeys};
use clap::{Args, Subcommand};

use super::Context;
use crate::exit::{Exit, Failure};
use crate::output::prose;

#[derive(Debug, Subcommand)]
pub(crate) enum KeyCommand {
    /// Create a key file. Copy it to every node, for `security.key_file`.
    New(FileArgs),
    /// Add a new key ahead of the old one, or complete the rotation with --finish. Copy the file to every node
    /// after each step; the nodes notice within 10 s.
    Rotate(RotateArgs),
    /// Print the fingerprints of the keys, newest first.
    Show(FileArgs),
    /// Print the certificates of the keys, for programs that verify nodes against a CA file.
    Ca(FileArgs),
}

#[derive(Debug, Args)]
pub(crate) struct FileArgs {
    /// The key file.
    #[arg(value_name = "FILE")]
    file: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct RotateArgs {
    /// The key file.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Remove the old keys. Connections that rely on them end, and tokens that name them are refused.
    #[arg(long)]
    finish: bool,
}

pub(crate) fn run(context: &Context, command: KeyCommand) -> Result<(), Failure> {
    match command {
        KeyCommand::New(args) => new(&args.file),
        KeyCommand::Rotate(args) => rotate(&args),
        KeyCommand::Show(args) => {
            let keys = load(&args.file)?.fingerprints();
            context.printer.text(&keys.iter().map(|key| format!("{key}\n")).collect::<String>())
        }
        KeyCommand::Ca(args) => {
            let authorities = Authority::of(&load(&args.file)?);
            context.printer.text(&authorities.iter().map(Authority::to_pem).collect::<String>())
        }
    }
}

fn load(file: &Path) -> Result<ClusterKeys, Failure> {
    ClusterKeys::load(file).map_err(|error| Failure::usage(format!("{} {error}", file.display())))
}

fn cannot_write(file: &Path, error: &io::Error) -> Failure {
    Failure::new(Exit::Failed, format!("cannot write {}: {error}", file.display()))
}

fn new(file: &Path) -> Result<(), Failure> {
    let keys = ClusterKeys::generate();
    let made = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(file);
    let written = made.and_then(|mut made| made.write_all(keys.to_pem().as_bytes()));
    written.map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => Failure::usage(format!(
            "{} exists: `belfry key rotate` changes a key, and a new file would be for a different cluster",
            file.display()
        )),
        _other => cannot_write(file, &error),
    })?;
    prose(&format!(
        "{} has the key {}: anyone who can read it has full access; copy it to every node, and set security.key_file",
        file.display(),
        keys.fingerprints()[0]
    ));
    Ok(())
}

fn rotate(args: &RotateArgs) -> Result<(), Failure> {
    let keys = load(&args.file)?;
    let (keys, next) = if args.finish {
        if keys.fingerprints().len() == 1 {
            return Err(Failure::usage(format!(
                "{} has only one key: there is no rotation to finish",
                args.file.display()
            )));
        }
        (keys.finished(), "copy it to every node")
    } else {
        let keys =
            keys.rotated().map_err(|error| Failure::usage(format!("{} {error}", args.file.display())))?;
        (
            keys,
            "copy it to every node; once `belfry cluster members -o wide` shows both keys everywhere, give the accounts of `belfry account list --old-key` new tokens, and end with --finish",
        )
    };
    replace(&args.file, &keys.to_pem()).map_err(|error| cannot_write(&args.file, &error))?;
    prose(&format!("{} begins with the key {}: {next}", args.file.display(), keys.fingerprints()[0]));
    Ok(())
}

/// Replaces a file at once, with the owner and the mode that it has.
fn replace(file: &Path, text: &str) -> io::Result<()> {
    let before = fs::metadata(file)?;
    let new = file.with_extension("new");
    let _ = fs::remove_file(&new);
    let mut made = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&new)?;
    made.write_all(text.as_bytes())?;
    std::os::unix::fs::chown(&new, Some(before.uid()), Some(before.gid()))?;
    fs::set_permissions(&new, fs::Permissions::from_mode(before.permissions().mode()))?;
    made.sync_all()?;
    fs::rename(&new, file)
}
