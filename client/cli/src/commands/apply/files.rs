//! The documents of files, folders and stdin.
//!
//! - FILES-1: the files of a folder are read in order of their names, with subfolders sorted among them.
//! - FILES-2: no document is applied unless all of them can be read.
//! - FILES-3: a file or folder without documents is an error: its path or its content must be wrong.
//! - FILES-4: a document reaches only the files beside it, and the variables that the caller allows. It may come from a pull request,
//!   and its channel's receiver gets what it names.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use belfry_apply::{Document, DocumentKind, Source, Unread};
use belfry_files::Shape;

use super::FilesArgs;
use crate::commands::channel::{secret_in, trimmed};
use crate::exit::Failure;
use crate::text;

/// Depth of nested folders. It exceeds any sensible layout and ends cycles of links.
const FOLDERS_DEEP_MAX: usize = 16;
/// Files and folders below one path. Links to folders can multiply them.
const PATHS_MAX: usize = 200_000;
/// Extensions of the files that are read from a folder.
const EXTENSIONS: [&str; 3] = ["yaml", "yml", "json"];

/// The kinds of documents that a command accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Accepted {
    /// All kinds. A document without a `kind` is a schedule.
    All,
    /// One kind, which documents may omit.
    Only(DocumentKind),
}

/// The place of each document, by resource name.
#[derive(Clone, Debug, Default)]
pub(super) struct Origins(BTreeMap<String, String>);

impl Origins {
    /// Names a document in messages: its resource name and its place.
    pub(super) fn subject(&self, name: &str) -> String {
        match self.0.get(name) {
            Some(place) => format!("{name} ({place})"),
            None => name.to_owned(),
        }
    }
}

/// Reads the documents of these files. An object that two documents define is an error.
pub(super) fn documents(
    args: &FilesArgs,
    namespace: &str,
    accepted: Accepted,
) -> Result<(Vec<Document>, Origins), Failure> {
    let (documents, origins, problems, shape) = Default::default();
    let mut read =
        Reading { namespace, accepted, variables: &args.allow_env, documents, origins, problems, shape };
    for path in &args.files {
        read.path(path)?;
    }
    if let Some(path) = belfry_schedule::after::circle(read.documents.iter().filter_map(Document::schedule)) {
        let path = path.into_iter().map(crate::names::shown).collect::<Vec<_>>().join(" after ");
        read.problems.push(format!("`after` forms a cycle ({path}): remove one of these links"));
    }
    match read.problems.split_first() {
        None => Ok((read.documents, read.origins)),
        Some((first, rest)) => {
            let mut failure = Failure::usage(first);
            rest.iter().for_each(|problem| failure.also(Failure::usage(problem)));
            Err(failure)
        }
    }
}

/// Reads a secret that the documents of a file name (FILES-4).
fn secret(source: Source<'_>, documents: &Path, variables: &[String]) -> Result<String, String> {
    match source {
        Source::File(name) => {
            let file = documents.with_file_name(name);
            // A link could lead anywhere. In a mount of Kubernetes, the document is a link into the same folder.
            let folder_of = |file: &Path| Some(file.canonicalize().ok()?.parent()?.to_owned());
            let beside = [documents.with_file_name(".").canonicalize().ok(), folder_of(documents)];
            match folder_of(&file) {
                folder @ Some(_) if beside.contains(&folder) => secret_in(&Path::new(".").join(file)),
                _ => {
                    Err(format!("names {name}, which is no file in the folder of the document: put it there"))
                }
            }
        }
        Source::Env(name) if variables.iter().any(|allowed| allowed == name) => {
            trimmed(&std::env::var(name).unwrap_or_default(), &format!("the variable {name}"))
        }
        Source::Env(name) => {
            Err(format!("names the variable {name}: if its receiver may get that, add --allow-env {name}"))
        }
    }
}

struct Reading<'a> {
    namespace: &'a str,
    variables: &'a [String],
    accepted: Accepted,
    documents: Vec<Document>,
    origins: Origins,
    problems: Vec<String>,
    shape: Shape,
}

impl Reading<'_> {
    fn path(&mut self, path: &str) -> Result<(), Failure> {
        let files = if path == belfry_files::STDIN {
            vec![PathBuf::from(path)]
        } else {
            files(Path::new(path), 0, &mut 0)
                .map_err(|error| Failure::usage(format!("cannot read {path}: {error}")))?
        };
        let usual = match self.accepted {
            Accepted::All => DocumentKind::Schedule,
            Accepted::Only(kind) => kind,
        };
        let mut is_empty = true;
        for file in files {
            let title = belfry_files::title(&file);
            let text = belfry_files::read_yaml(&file).map_err(|error| error.to_string());
            let read = text.and_then(|text| {
                let secrets = |source: Source<'_>| secret(source, &file, self.variables);
                let read = belfry_apply::documents(&text, &mut self.shape, self.namespace, usual, &secrets);
                read.map_err(|error| format!("{title}: {error}"))
            });
            match read {
                Ok(None) => {}
                Ok(Some(documents)) => {
                    is_empty = false;
                    self.documents(&title, documents);
                }
                Err(problem) => {
                    is_empty = false;
                    self.problems.push(problem);
                }
            }
        }
        // FILES-3
        if is_empty {
            let why = if path == belfry_files::STDIN {
                "check whether the command before the pipe failed".to_owned()
            } else if Path::new(path).is_dir() {
                let read = EXTENSIONS.map(|extension| format!("*.{extension}")).join(", ");
                format!("check the path; in a folder, only {read} files are read")
            } else {
                "it is empty, or has nothing but comments".to_owned()
            };
            let title = belfry_files::title(Path::new(path));
            self.problems.push(format!("{title} has no documents: {why}"));
        }
        Ok(())
    }

    fn documents(&mut self, file: &str, documents: Vec<Result<Document, Unread>>) {
        for (index, document) in documents.into_iter().enumerate() {
            let place = format!("{file}, document {}", index + 1);
            match document {
                Ok(document) => self.keep(document, place),
                Err(Unread { title, mistakes }) => {
                    let place = place + &title.map(|title| format!(" ({title})")).unwrap_or_default();
                    self.problems.extend(mistakes.iter().map(|mistake| format!("{place}: {mistake}")));
                }
            }
        }
    }

    fn keep(&mut self, document: Document, place: String) {
        let kind = document.kind();
        if let Accepted::Only(accepted) = self.accepted
            && kind != accepted
        {
            self.problems.push(format!(
                "{place} ({}): kind is {} and should be {}: `belfry apply` takes all kinds",
                text::short_name(document.name()),
                kind.name(),
                accepted.name()
            ));
            return;
        }
        if let Some(other) = self.origins.0.get(document.name()) {
            self.problems.push(format!("{place}: {} is defined in {other} too: keep one", document.name()));
            return;
        }
        self.origins.0.insert(document.name().to_owned(), place);
        self.documents.push(document);
    }
}

/// FILES-1: the file itself, or the files of the folder.
fn files(path: &Path, depth: usize, seen: &mut usize) -> io::Result<Vec<PathBuf>> {
    *seen += 1;
    if *seen > PATHS_MAX {
        return Err(io::Error::other(format!("more than {PATHS_MAX} files and folders")));
    }
    if !fs::metadata(path)?.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    if depth == FOLDERS_DEEP_MAX {
        return Err(io::Error::other(format!("more than {FOLDERS_DEEP_MAX} folders deep")));
    }
    let mut entries = fs::read_dir(path)?
        .map(|entry| entry.map(|entry| entry.path()))
        .collect::<io::Result<Vec<PathBuf>>>()?;
    entries.sort();
    let mut found = Vec::new();
    for entry in entries {
        let is_hidden = entry.file_name().is_some_and(|name| name.to_string_lossy().starts_with('.'));
        let extension = entry.extension().and_then(|extension| extension.to_str());
        let is_document = extension
            .is_some_and(|extension| EXTENSIONS.iter().any(|known| known.eq_ignore_ascii_case(extension)));
        if !is_hidden && (is_document || fs::metadata(&entry)?.is_dir()) {
            found.extend(files(&entry, depth + 1, seen)?);
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn args(paths: &[String]) -> FilesArgs {
        FilesArgs { files: paths.to_vec(), allow_env: Vec::new() }
    }

    fn document(name: &str) -> String {
        format!(
            "name: {name}\ntiming: {{include: [{{interval: {{every: 1h}}}}]}}\ntarget: {{command: {{shell: x}}}}\n"
        )
    }

    fn names(paths: &[String]) -> Result<Vec<String>, Failure> {
        let names = |document: &Document| text::short_name(document.name()).to_owned();
        Ok(documents(&args(paths), "default", Accepted::All)?.0.iter().map(names).collect())
    }

    #[test]
    fn folders_are_read_in_order_of_name() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        write("b.yaml", &format!("# first\n---\n{}---\n{}---\n", document("b1"), document("b2")));
        write("a/z.yml", &format!("schedules:\n- {}", document("a").trim_end().replace('\n', "\n  ")));
        let json = |name: &str| {
            format!(
                "{{\n\t\"name\": \"{name}\", \"timing\": {{\"include\": [{{\"cron\": {{\"expression\": \"@daily\"}}}}]}}, \"target\": {{\"handler\": {{\"handler\": \"h\"}}}}}}"
            )
        };
        write("c.json", &format!("{}\n{}", json("c1"), json("c2")));
        write("README.md", "nothing of ours");
        write(".hidden.yaml", "nothing of ours");
        let path = folder.path().display().to_string();
        assert_eq!(names(std::slice::from_ref(&path)).unwrap(), ["a", "b1", "b2", "c1", "c2"]);
        let twice = names(&[path.clone(), format!("{path}/c.json")]).unwrap_err().to_string();
        assert!(twice.contains("c1 is defined in") && twice.contains("c.json, document 1 too"), "{twice}");
    }

    #[test]
    fn documents_may_stand_in_lists_and_in_braces() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("x.YAML");
        let read = |text: &str| {
            fs::write(&file, text).unwrap();
            names(&[folder.path().display().to_string()]).unwrap()
        };
        let flow = |name: &str| {
            format!(
                "{{name: {name}, timing: {{include: [{{interval: {{every: 1h}}}}]}}, target: {{command: {{shell: x}}}}}}"
            )
        };
        assert_eq!(read(&flow("a")), ["a"]);
        assert_eq!(read(&format!("- {}\n- {}\n", flow("a"), flow("b"))), ["a", "b"]);
        let json: serde_json::Value =
            serde_yaml_ng::from_str(&format!("[{}, {}]", flow("a"), flow("b"))).unwrap();
        assert_eq!(read(&format!("\t{json:#}")), ["a", "b"]);
        assert_eq!(read("schedules: []"), [""; 0]);
        assert_eq!(read("kind: Account\nname: ben\nnamespaces: {shop: VIEW}\npools: [a]\n"), ["ben"]);
    }

    #[test]
    fn a_path_without_documents_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().display().to_string();
        let full = folder.path().join("full.yaml");
        fs::write(&full, document("a")).unwrap();
        let empty = folder.path().join("empty");
        fs::create_dir(&empty).unwrap();
        fs::write(empty.join("README.md"), "x").unwrap();
        assert_eq!(names(&[path]).unwrap(), ["a"]);
        for text in [None, Some("# later\n---\n")] {
            if let Some(text) = text {
                fs::write(empty.join("x.yaml"), text).unwrap();
            }
            let refusal = names(&[full.display().to_string(), empty.display().to_string()]).unwrap_err();
            assert!(refusal.to_string().contains("empty has no documents: check the path"), "{refusal}");
        }
    }

    #[test]
    fn what_cannot_be_read_is_said_with_file_and_document() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("x.yaml");
        let refused = |text: &str| {
            fs::write(&file, text).unwrap();
            names(&[file.display().to_string()]).unwrap_err().to_string()
        };
        assert!(refused(": [").contains("x.yaml: invalid YAML: "));
        assert!(refused("{\"name\" 1}").contains("x.yaml: invalid JSON: "));
        assert!(refused("name: a\nname: b").contains("duplicate entry"));
        assert!(refused("schedules: 7").contains("must be a list"));
        let second = refused(&format!("{}---\nname: b\ncolour: red\n", document("a")));
        assert!(second.contains("x.yaml, document 2 (b): unknown field `colour`"), "{second}");
        assert!(refused("pools: 7").contains("`pools` must be a list"));
        fs::write(&file, "calendars: [{name: a, days: ['*-12-25']}]\n---\nkind: Pool\nname: p\n").unwrap();
        let only =
            documents(&args(&[file.display().to_string()]), "n", Accepted::Only(DocumentKind::Calendar));
        let only = only.unwrap_err().to_string();
        assert!(only.contains("document 2 (p): kind is Pool and should be Calendar"), "{only}");
        let missing = names(&["/no/such/file".to_owned()]).unwrap_err().to_string();
        assert!(missing.starts_with("cannot read /no/such/file: "), "{missing}");
    }
}
