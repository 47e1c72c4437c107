//! Guesses which source files are a program's own. Most code of a Go or Rust executable belongs to its dependencies,
//! which would fill the screen. The guess only selects what is shown there, and changes no number.

use seedbed::host::CodeMap;
use seedbed::rust::is_file_of_std;

/// The parts of paths that mark dependencies, and the code that `protoc` generates.
const FOREIGN: [&str; 5] = ["/vendor/", "/pkg/mod/", "/.cargo/", "/include/c++/", ".pb."];

/// The source files whose first two directories are those of the program's main function, except for dependencies.
pub(super) struct Project {
    /// A directory that has all of them, such as `go.etcd.io/etcd/`.
    pub directory: String,
}

impl Project {
    /// Guesses the project of an executable. Returns `None` if the source file of its main function is unknown.
    pub(super) fn of(map: &CodeMap) -> Option<Project> {
        // The `main` of a Go or Rust executable is a part of its runtime, so that name is tried last.
        let names: [fn(&str) -> bool; 3] = [
            |name| name == "main.main",
            |name| name.split_once("::").is_some_and(|(_, rest)| rest == "main"),
            |name| name == "main",
        ];
        let find = |is_main: fn(&str) -> bool| map.functions.iter().find(|it| is_main(&it.name))?.source;
        let (file, _) = names.into_iter().find_map(find)?;
        // The main function of Go's tests is generated, and has no directory.
        let go_test = map.files.iter().find(|file| file.path.ends_with("_test.go"));
        let main = &go_test.unwrap_or(&map.files[file as usize]).path;
        let project = Project::around(main)?;

        // The deepest directory that still contains all these files is the most precise name for the project.
        let own = Vec::from_iter(map.files.iter().filter(|file| project.owns(&file.path)));
        let mut directories = main.rmatch_indices('/').map(|(at, _)| &main[..=at]);
        let directory = directories.find(|directory| own.iter().all(|file| file.path.starts_with(directory)))?;
        Some(Project { directory: directory.to_owned() })
    }

    /// The project that consists of the first two directories in the path `main`, or of its only directory.
    fn around(main: &str) -> Option<Project> {
        // The slash at the start of an absolute path ends no directory name.
        let slashes = main.match_indices('/').map(|(at, _)| at).filter(|at| *at > 0);
        let end = slashes.take(2).last()?;
        let project = Project { directory: main[..=end].to_owned() };
        project.owns(main).then_some(project)
    }

    /// Whether a source file seems to be the program's own.
    pub(super) fn owns(&self, path: &str) -> bool {
        path.starts_with(&self.directory) && !is_file_of_std(path) && !FOREIGN.iter().any(|part| path.contains(part))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dependencies_and_standard_libraries_are_not_part_of_a_project() {
        for (main, own, foreign) in [
            ("example.com/db/main.go", "example.com/db/wal/wal.go", "example.com/log/log.go"),
            ("example.com/db/cmd/db/main.go", "example.com/db/wal/wal.go", "example.com/db/api/rpc.pb.go"),
            ("/home/me/db/main.go", "/home/me/db/wal/wal.go", "/home/me/go/pkg/mod/example.com/log@v1/log.go"),
            ("/src/main.c", "/src/wal/wal.c", "/usr/include/stdio.h"),
            ("/usr/src/db/main.rs", "/usr/src/db/library/core/src/a.rs", "/usr/src/rustc-1.99.1/library/core/src/a.rs"),
            ("/home/me/db/main.rs", "/home/me/db/a.rs", "/home/me/rust/lib/rustlib/src/rust/library/core/src/a.rs"),
        ] {
            let project = Project::around(main).unwrap();
            assert!(project.owns(own) && !project.owns(foreign), "{main}");
        }
        assert!(Project::around("main.c").is_none() && Project::around("/a/vendor/b/main.go").is_none());
    }
}
