//! The names of system calls and functions, as the triggers of scenarios use them.

/// Families of calls that do the same thing in slightly different ways. Which one a program makes depends on its
/// runtime, so in a trigger the first name of each row stands for the whole row.
const VARIANTS: [&[&str]; 12] = [
    &["open", "openat", "creat"],
    &["read", "readv", "pread64", "preadv", "preadv2"],
    &["write", "writev", "pwrite64", "pwritev", "pwritev2"],
    &["fsync", "fdatasync"],
    &["truncate", "ftruncate"],
    &["rename", "renameat", "renameat2"],
    &["link", "linkat"],
    &["symlink", "symlinkat"],
    &["unlink", "unlinkat"],
    &["mkdir", "mkdirat"],
    &["accept", "accept4"],
    &["fork", "vfork", "clone", "clone3"],
];

/// The system calls that a trigger with this name waits for. There are none if no such call is simulated.
#[doc(hidden)]
pub fn system_calls_named(name: &str) -> Vec<&'static str> {
    match VARIANTS.iter().find(|variants| variants[0] == name) {
        Some(variants) => variants.to_vec(),
        None => system_calls().into_iter().filter(|call| *call == name).collect(),
    }
}

/// The names of all system calls that are simulated.
#[doc(hidden)]
pub fn system_calls() -> Vec<&'static str> {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    return crate::syscalls::names().collect();
    #[cfg(not(all(target_os = "linux", target_env = "gnu")))]
    Vec::new()
}

/// If a function name in a trigger has the form `PREFIX*`, returns the prefix.
#[doc(hidden)]
pub fn prefix_in(name: &str) -> Option<&str> {
    name.strip_suffix('*')
}

/// Whether a function, given by its full name, begins with a prefix.
#[doc(hidden)]
pub fn function_has_prefix(name: &str, prefix: &str) -> bool {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    return platform::loader::has_prefix(name, prefix);
    #[cfg(not(all(target_os = "linux", target_env = "gnu")))]
    name.starts_with(prefix)
}

/// Checks a function name that a trigger of this run waits for. Returns `None` if some program has such a function.
/// Otherwise returns the names that the programs do have, for the error message.
#[doc(hidden)]
pub fn functions_unless_found(name: &str) -> Option<Vec<String>> {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    return crate::binfmt::watched_functions()
        .filter(|functions| match prefix_in(name) {
            // A swarm asks this of any program, including one that has no symbols.
            Some("") => false,
            Some(prefix) => !functions.is_prefix_found(prefix),
            None => !functions.is_found(name),
        })
        .map(|functions| functions.known_names().into_iter().collect());
    #[cfg(not(all(target_os = "linux", target_env = "gnu")))]
    {
        let _ = name;
        None
    }
}
