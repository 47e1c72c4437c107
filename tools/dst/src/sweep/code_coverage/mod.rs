//! The code coverage of `--coverage` as it is reported: the blocks that the runs have reached, by package, file and
//! function. It is unrelated to the [coverage](super::coverage) of situations, which every sweep has.
//!
//! | module | contents |
//! |---|---|
//! | `project` | tells the source files of a program from those of its dependencies |
//! | `runtime` | recognizes the executables whose machine code is not the code under test |

mod project;
pub(crate) mod runtime;

use std::collections::BTreeMap;
use std::ops::AddAssign;
use std::path::PathBuf;

use check::sort;
use seedbed::host::{CodeMap, MappedFunction, ReachedBlocks, SourceFile};
use serde::Serialize;

use project::Project;
use runtime::Runtime;

/// The number of blocks, functions or lines that the runs have reached, and their total number.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Share {
    pub reached: u64,
    pub total: u64,
}

impl AddAssign for Share {
    fn add_assign(&mut self, other: Share) {
        self.reached += other.reached;
        self.total += other.total;
    }
}

impl FromIterator<bool> for Share {
    fn from_iter<I: IntoIterator<Item = bool>>(all: I) -> Share {
        let mut share = Share::default();
        for is_reached in all {
            share += Share { reached: is_reached.into(), total: 1 };
        }
        share
    }
}

/// The coverage of one executable.
#[derive(Debug, Serialize)]
pub struct ExecutableCoverage {
    /// The name of its command in a scenario, or else of its file, without directories.
    pub name: String,
    /// Its path, without symbolic links.
    pub path: PathBuf,
    /// The XXH3-128 of the file.
    pub hash: String,
    /// Present if the executable only runs other code, which is not measured.
    pub runtime: Option<Runtime>,
    pub blocks: Share,
    pub functions: Share,
    /// The total is 0 without line tables.
    pub lines: Share,
    /// The number of further functions that cannot have breakpoints.
    pub unmeasured_functions: u64,
    /// The directory of the program's own source files, if that is known.
    #[serde(skip)]
    pub project: Option<String>,
    /// The packages of Go, by name.
    pub by_package: Vec<Group>,
    /// The source files, by path.
    pub by_file: Vec<FileCoverage>,
    /// The functions, by name.
    pub by_function: Vec<FunctionCoverage>,
}

/// The functions of a package or of a file. The blocks are their own, including the code that was inlined into them.
#[derive(Debug, Default, Serialize)]
pub struct Group {
    pub name: String,
    pub blocks: Share,
    pub functions: Share,
    /// Whether it has code of the [project](ExecutableCoverage::project).
    #[serde(skip)]
    pub is_own: bool,
}

/// The coverage of a source file.
#[derive(Debug, Serialize)]
pub struct FileCoverage {
    #[serde(flatten)]
    pub group: Group,
    pub lines: Share,
    /// Each line that has code, and whether some of that was reached.
    #[serde(skip)]
    pub by_line: Vec<(u32, bool)>,
}

/// The coverage of a function.
#[derive(Debug, Serialize)]
pub struct FunctionCoverage {
    /// Its symbol, or its address if it has none.
    pub name: String,
    #[serde(skip)]
    pub is_named: bool,
    pub package: Option<String>,
    pub file: Option<String>,
    pub line: Option<u32>,
    /// The size of its own blocks. It is 0 if the function exists only inlined.
    pub bytes: u64,
    /// Whether the runs have reached any of its code, including its inlined copies.
    pub entered: bool,
    pub blocks: Share,
    /// Whether it is code of the [project](ExecutableCoverage::project). Without a project, all functions are.
    #[serde(skip)]
    pub is_own: bool,
}

impl ExecutableCoverage {
    /// Relates the blocks that runs have reached to the map of their executable.
    pub(crate) fn new(name: String, map: &CodeMap, reached: &ReachedBlocks) -> ExecutableCoverage {
        let project = Project::of(map);
        let is_own = |file: &SourceFile| project.as_ref().is_none_or(|project| project.owns(&file.path));
        let mut by_file = Vec::from_iter(map.files.iter().map(|file| FileCoverage::new(file, reached, is_own(file))));

        let mut whole = Group::default();
        let mut packages = BTreeMap::new();
        let mut by_function = Vec::new();
        for mapped @ MappedFunction { name, package, source, blocks, inlined_into, .. } in &map.functions {
            let file = source.map(|(file, _)| &mut by_file[file as usize].group);
            let blocks: Share = blocks.iter().map(|block| reached.contains(*block)).collect();
            let function = FunctionCoverage {
                name: name.clone(),
                is_named: mapped.is_named,
                package: package.clone(),
                file: file.as_ref().map(|file| file.name.clone()),
                line: source.map(|(_, line)| line),
                bytes: mapped.bytes,
                entered: blocks.reached > 0 || inlined_into.iter().any(|block| reached.contains(*block)),
                blocks,
                is_own: file.as_ref().map_or(project.is_none(), |file| file.is_own),
            };
            whole.add(&function);
            if let Some(file) = file {
                file.add(&function);
            }
            if let Some(package) = package {
                let new_group = || Group { name: package.clone(), ..Group::default() };
                packages.entry(package).or_insert_with(new_group).add(&function);
            }
            by_function.push(function);
        }

        let mut lines = Share::default();
        for file in &by_file {
            lines += file.lines;
        }
        sort::by(&mut by_file, |one, other| one.group.name.cmp(&other.group.name));
        sort::by(&mut by_function, |one, other| one.name.cmp(&other.name));
        ExecutableCoverage {
            name,
            path: reached.path.clone(),
            hash: map.hash.clone(),
            runtime: Runtime::of(&reached.path),
            blocks: whole.blocks,
            functions: whole.functions,
            lines,
            unmeasured_functions: map.unmeasured_functions,
            project: project.map(|project| project.directory),
            by_package: packages.into_values().collect(),
            by_file,
            by_function,
        }
    }
}

impl Group {
    fn add(&mut self, function: &FunctionCoverage) {
        self.blocks += function.blocks;
        self.functions += Share { reached: function.entered.into(), total: 1 };
        self.is_own |= function.is_own;
    }
}

impl FileCoverage {
    /// The coverage of a file's lines. Its functions are added later.
    fn new(file: &SourceFile, reached: &ReachedBlocks, is_own: bool) -> FileCoverage {
        // A line counts as reached if any of its blocks was.
        let mut by_line = Vec::new();
        for entries in file.lines.chunk_by(|one, next| one.line == next.line) {
            let is_reached = entries.iter().any(|entry| reached.contains(entry.block));
            by_line.push((entries[0].line, is_reached));
        }
        FileCoverage {
            group: Group { name: file.path.clone(), is_own, ..Group::default() },
            lines: by_line.iter().map(|(_, is_reached)| *is_reached).collect(),
            by_line,
        }
    }
}
