//! The executables that run code in another language. Their coverage says little about that code.

use std::path::Path;

use serde::Serialize;

/// The names of common interpreters, without their versions.
const INTERPRETERS: [&str; 14] =
    ["bash", "beam.smp", "bun", "dash", "deno", "lua", "luajit", "node", "perl", "php", "pypy", "python", "ruby", "sh"];

/// A kind of executable that runs other code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Runtime {
    /// It runs scripts or bytecode.
    Interpreter,
    /// It only loads the Java virtual machine, which is a shared library.
    Jvm,
}

impl Runtime {
    /// Recognizes an executable by the name of its file.
    pub(super) fn of(path: &Path) -> Option<Runtime> {
        match path.file_name()?.to_str()?.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.') {
            "java" => Some(Runtime::Jvm),
            name => INTERPRETERS.contains(&name).then_some(Runtime::Interpreter),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_runtime_is_recognized_with_any_version() {
        let found = ["/usr/bin/python3.11", "/jdk/bin/java", "/opt/node/server"].map(|it| Runtime::of(Path::new(it)));
        assert_eq!(found, [Some(Runtime::Interpreter), Some(Runtime::Jvm), None]);
    }
}
