//! Resolves `extends` and `include`, by which a scenario names other files.
//!
//! The result is one text that needs no other file. It is what workers receive, what saved results are compared by, and
//! what bundles and corpus entries keep. Only diagnostics go back to the original files, through [`Source::locate`].

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use seedbed_core::base::text_file::{self, NotText};
use toml::Spanned;

use super::error::{Diagnostic, suggest};
use super::replay::Replay;
use super::source::{self, Source, SpanOrigin};
use super::{known, merge, paths, translate};
use crate::document::{self, Table, Value};

type Decoder = fn(&[u8]) -> std::result::Result<String, NotText>;

/// The scenarios that `extends` can name without a path, and the files that they include, by their relative paths. The
/// preset `etcd` is the file `etcd.toml`.
#[derive(Clone, Debug, Default)]
pub struct Presets(pub BTreeMap<&'static Path, &'static str>);

impl Presets {
    /// The directory in which diagnostics show the files of the presets, and from which any scenario can include them.
    pub const DIRECTORY: &str = "<presets>";

    /// The names of the presets.
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        self.0.keys().filter_map(|path| path.to_str()?.strip_suffix(".toml")).filter(|name| !name.contains('/'))
    }
}

/// The most bases that a scenario can have, each of which extends the next.
const MAX_BASES: usize = 100;

/// The most `[[fault]]` entries. A frozen run lists every firing, and rarely has more than a few thousand.
const MAX_FAULTS: usize = 100_000;

type Result<T> = std::result::Result<T, Vec<Diagnostic>>;

/// A scenario together with the files that it names.
pub(super) struct Composed {
    pub source: Source,
    /// The tree of the source's text. It may lack parts if there are problems.
    pub tree: Table,
    pub problems: Vec<Diagnostic>,
}

/// Parses a scenario, and merges the files that it names into it. The path of `source` is relative to `home`.
pub(super) fn compose(source: Source, home: &Path, presets: &Presets) -> Composed {
    let (tree, problems) = translate::parse(source.text(), 0);
    if !problems.is_empty() {
        return Composed { source, tree, problems };
    }

    let mut composer = Composer { home, presets, files: vec![source.clone()], chain: Vec::new() };
    let mut merged = match composer.resolve(Path::new(source.path()), tree).and_then(check_size) {
        Ok(merged) => merged,
        Err(problems) => {
            let source = Source::composed(source.path(), source.text(), composer.files, Vec::new());
            return Composed { source, tree: Table::new(), problems };
        }
    };
    known::avoid_known(&mut merged, &composer.files);
    let names_no_other_file = composer.files.len() == 1;
    if names_no_other_file {
        return Composed { source, tree: merged, problems: Vec::new() };
    }

    // The merged tree has spans in the original files. Parsing its text gives the same tree with spans in that text, so
    // the spans of the two trees correspond one to one.
    let text = document::write(&merged);
    let (tree, _) = document::parse(&text, 0);
    let pairs = paths::all_spans(&tree).into_iter().zip(paths::all_spans(&merged));
    let spans = pairs.map(|(composed, original)| SpanOrigin { composed, original }).collect();
    let source = Source::composed(source.path(), &text, composer.files, spans);
    Composed { source, tree, problems: Vec::new() }
}

struct Composer<'a> {
    home: &'a Path,
    presets: &'a Presets,
    /// The files that were read. Spans count through all their texts, as [`source::offset_after`] defines.
    files: Vec<Source>,
    /// The canonical paths of the scenarios that are being resolved.
    chain: Vec<PathBuf>,
}

impl Composer<'_> {
    /// Completes the tree of the file at `path` with the files that it names.
    fn resolve(&mut self, path: &Path, mut tree: Table) -> Result<Table> {
        check_format(&tree)?;
        let directory = path.parent().unwrap_or(path);
        for value in tree.values_mut() {
            self.include(directory, value.get_mut(), false)?;
        }

        // `extends` is the name of the base, or a list of that name and the keys to omit: `["etcd", "-swarm"]`.
        let Some(extends) = tree.remove("extends") else { return Ok(tree) };
        let (name, removals) = match extends.get_ref().as_array() {
            Some([name, removals @ ..]) => (name, removals),
            _ => (&extends, &[][..]),
        };
        let base_path = self.path_of_base(directory, name).map_err(|problem| vec![problem.at(name.span())])?;

        self.chain.push(self.canonical(path));
        if self.chain.contains(&self.canonical(&base_path)) {
            let problem = Diagnostic::error(format!("`{}` extends itself", base_path.display()));
            return Err(vec![problem.at(name.span()).label("this forms a cycle").help("remove one of the `extends`")]);
        }

        if self.chain.len() > MAX_BASES {
            let problem = Diagnostic::error(format!("expected at most {MAX_BASES} levels of `extends`, found more"));
            return Err(vec![problem.at(name.span()).help("merge some of the bases into one file")]);
        }

        // The spans of the base begin after those of all earlier files, so that a span also identifies its file.
        let offset = source::offset_after(&self.files);
        let base_file = self.read(&base_path, name, text_file::decode)?;
        let (base, problems) = translate::parse(base_file.text(), offset);
        if !problems.is_empty() {
            return Err(problems);
        }

        let mut base = self.resolve(&base_path, base)?;
        for removal in removals {
            merge::remove(&mut base, removal.get_ref()).map_err(|problem| vec![problem.at(removal.span())])?;
        }
        forget_saved_run(&mut base);
        merge::overlay(&mut base, tree, merge::TOP_LEVEL);
        Ok(base)
    }

    fn path_of_base(&self, directory: &Path, name: &Spanned<Value>) -> std::result::Result<PathBuf, Diagnostic> {
        match name.get_ref().as_str() {
            Some(file) if file.contains(['.', '/']) => Ok(directory.join(file)),
            Some(name) if self.presets.names().any(|known| known == name) => {
                Ok(Path::new(Presets::DIRECTORY).join(format!("{name}.toml")))
            }
            Some(name) => Err(Diagnostic::error(format!("unknown preset `{name}`"))
                .label("expected a preset, or a path such as \"base.toml\"")
                .help(suggest(name, "presets", self.presets.names().map(|name| name as &str)))),
            None => Err(Diagnostic::error(format!("expected a preset or a path, found {}", name.get_ref()))
                .help("write extends = \"etcd\", extends = \"../base.toml\" or extends = [\"etcd\", \"-swarm\"]")),
        }
    }

    /// Replaces `include = PATH` by `include = [PATH, TEXT]` in the entries of `files` and `settings`, also in draws.
    ///
    /// Examples are `files."/etc/app.conf".include` and `settings.NAME.include`. Anywhere else, `include` is an
    /// ordinary key. `is_entry` says whether the recursion has reached such an entry.
    fn include(&mut self, directory: &Path, value: &mut Value, is_entry: bool) -> Result<()> {
        if let Value::Array(array) = value {
            return array.iter_mut().try_for_each(|element| self.include(directory, element.get_mut(), is_entry));
        }
        let Some(table) = value.as_table_mut() else { return Ok(()) };
        for (key, value) in table {
            let key = key.get_ref();
            if is_entry
                && key == "include"
                && let Some(file) = value.get_ref().as_str()
            {
                let path = if file.starts_with(Presets::DIRECTORY) { file.into() } else { directory.join(file) };
                let included = self.read(&path, value, text_file::verbatim)?;
                let text = Value::String(included.text().to_owned());
                *value.get_mut() = Value::Array(vec![value.clone(), Spanned::new(value.span(), text)]);
            } else if key == "settings"
                && let Some(settings) = value.get_mut().as_table_mut()
            {
                for setting in settings.values_mut() {
                    self.include(directory, setting.get_mut(), true)?;
                }
            } else {
                // The key of an entry of `files` is an absolute path.
                self.include(directory, value.get_mut(), is_entry || key.starts_with('/'))?;
            }
        }
        Ok(())
    }

    /// Reads the file that the string `name` refers to.
    fn read(&mut self, path: &Path, name: &Spanned<Value>, decode: Decoder) -> Result<Source> {
        let text = match path.strip_prefix(Presets::DIRECTORY) {
            Ok(path) => self.presets.0.get(path).map(|text| (*text).to_owned()).ok_or(io::ErrorKind::NotFound.into()),
            Err(_) => source::read_regular(&self.home.join(path)).and_then(|bytes| Ok(decode(&bytes)?)),
        };
        let text = text.map_err(|error| {
            let problem = Diagnostic::error(format!("cannot read `{}`: {error}", path.display())).at(name.span());
            vec![problem.help("give the path of a text file, relative to the file that names it")]
        })?;
        let file = Source::new(&path.to_string_lossy(), &text);
        self.files.push(file.clone());
        Ok(file)
    }

    fn canonical(&self, path: &Path) -> PathBuf {
        self.home.join(path).canonicalize().unwrap_or_else(|_| path.to_owned())
    }
}

/// Refuses a scenario with too many faults, before anything reads them.
fn check_size(tree: Table) -> Result<Table> {
    let faults = tree.get("fault").and_then(|list| list.get_ref().as_array()).unwrap_or_default();
    let Some(excess) = faults.get(MAX_FAULTS) else { return Ok(tree) };
    let title = format!("expected at most {MAX_FAULTS} faults, found {}", faults.len());
    Err(vec![Diagnostic::error(title).at(excess.span()).help("let one entry fire repeatedly, with `every`")])
}

/// Refuses a saved run of an unknown format. This comes first, since any other key may have another meaning there.
fn check_format(tree: &Table) -> Result<()> {
    let Some(format) = tree.get("replay").and_then(|replay| replay.get_ref().get("format")) else { return Ok(()) };
    let found = format.get_ref().to_string();
    if found.parse().is_ok_and(|number| (1..=Replay::FORMAT).contains(&number)) {
        return Ok(());
    }
    let title = format!("expected a saved run in format 1 to {}, found format {found}", Replay::FORMAT);
    Err(vec![
        Diagnostic::error(title)
            .at(format.span())
            .help("open it with the version of Seedbed that wrote it, or a later one"),
    ])
}

/// Removes the keys that identify a run of the base, which the extending scenario will not repeat.
fn forget_saved_run(base: &mut Table) {
    match base.get_mut("replay").and_then(|replay| replay.get_mut().as_table_mut()) {
        // A frozen run needs its seed, and stays frozen just as an edited copy would.
        Some(replay) if replay.contains_key("frozen") => replay.remove("digest"),
        _ => base.remove("replay"),
    };
    base.remove("inputs");
}
