//! Finds the files that Compose merges into a project, as `docker compose up` would.

use std::env;
use std::path::{self, Path, PathBuf};

use program_systems::environment::Outside;
use seedbed_tools::seam::{files, private};

/// The names that Compose looks for by itself. Of the override files, it takes the first that exists, whichever of
/// these names the main file has.
const MAIN_NAMES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const OVERRIDE_NAMES: [&str; 4] =
    ["compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"];

const NOTE_PRIVATE: &str = "the file is private, and its values would be committed; to include it, merge the files \
                            with `docker compose config --no-interpolate`";
const NOTE_UNUSED: &str = "Compose does not merge it with the imported file either";
const NOTE_OTHER_PROJECT: &str = "it describes another project; to use it, import its first file";
const NOTE_VARIABLES: &str = "a run reads only the environment and the `.env` beside the Compose file";

/// The files of a project.
#[derive(Default)]
pub(super) struct Sources {
    /// The files in the order in which they are merged.
    pub merged: Vec<PathBuf>,
    /// The files and the variables that the import does not follow, each with the reason.
    pub left_out: Vec<(String, &'static str)>,
}

impl Sources {
    /// The project of `file`. `outside` has the variables of the environment and of the `.env` beside it.
    pub(super) fn find(file: &Path, outside: &Outside) -> Sources {
        let mut sources = Sources::default();
        let is_given = |path: &Path| is_same(path, file);
        let mut overrides = overrides(file);
        let listed = listed_files(file, outside);

        // The first file decides the directory of the project.
        let has_same_directory = |first: &PathBuf| is_same(files::directory(first), files::directory(file));
        let all = if listed.iter().any(|path| is_given(path)) && listed.first().is_some_and(has_same_directory) {
            overrides.retain(|path| !listed.iter().any(|other| is_same(other, path)));
            listed
        } else {
            if !listed.is_empty() {
                sources.left_out.push(("$COMPOSE_FILE".to_owned(), NOTE_OTHER_PROJECT));
            }
            let first = overrides.drain(..overrides.len().min(1));
            [file.to_owned()].into_iter().chain(first).collect()
        };
        sources.left_out.extend(overrides.iter().map(|path| (path.display().to_string(), NOTE_UNUSED)));

        for path in all {
            // A private file may spell out passwords.
            if !is_given(&path) && private::is_private(&path) {
                sources.left_out.push((path.display().to_string(), NOTE_PRIVATE));
            } else {
                sources.merged.push(path);
            }
        }
        for name in ["COMPOSE_ENV_FILES", "COMPOSE_DISABLE_ENV_FILE"] {
            if env::var_os(name).is_some_and(|value| !value.is_empty()) {
                sources.left_out.push((format!("${name}"), NOTE_VARIABLES));
            }
        }
        sources
    }
}

/// The override files beside a file, in order of preference.
fn overrides(file: &Path) -> Vec<PathBuf> {
    let candidates = if file.file_name().is_some_and(|name| MAIN_NAMES.iter().any(|main| name == *main)) {
        OVERRIDE_NAMES.map(|name| file.with_file_name(name)).to_vec()
    } else {
        vec![file.with_extension("override.yml"), file.with_extension("override.yaml")]
    };
    candidates.into_iter().filter(|path| path.exists()).collect()
}

/// The files in `COMPOSE_FILE`.
fn listed_files(file: &Path, outside: &Outside) -> Vec<PathBuf> {
    let list = outside.get("COMPOSE_FILE").unwrap_or_default();
    let separator = outside.get("COMPOSE_PATH_SEPARATOR").filter(|text| !text.is_empty()).unwrap_or(":".to_owned());
    // The paths are relative to the directory in which Compose runs, and it finds a `.env` only there.
    let is_from_environment = env::var_os("COMPOSE_FILE").is_some();
    let resolve = |path: &str| if is_from_environment { path.into() } else { files::directory(file).join(path) };
    list.split(&separator).filter(|path| !path.is_empty()).map(resolve).collect()
}

fn is_same(one: &Path, other: &Path) -> bool {
    let resolve = |path: &Path| path.canonicalize().or_else(|_| path::absolute(path)).ok();
    resolve(one) == resolve(other)
}
