//! How Rust's tools name source files and functions in an executable.
//!
//! The names depend on the release of the compiler, on who has built its standard library, and on Cargo's profile.

/// The crates of the standard library that have code on a stack.
const STD_CRATES: [&str; 8] =
    ["alloc", "backtrace", "core", "panic_abort", "panic_unwind", "std", "std_detect", "test"];

/// Whether a source file belongs to the standard library, or to a dependency of it.
///
/// | compiler | path of the directory `library` |
/// |---|---|
/// | rustup, conda | `/rustc/COMMIT/library`; in the location of a panic, some releases have just `library` |
/// | with the component `rust-src` | `SYSROOT/lib/rustlib/src/rust/library` |
/// | Debian | `/usr/src/rustc-VERSION/library` |
/// | other distributions | where the source was built or is installed, such as `/build/rustc-VERSION-src/library` |
pub fn is_file_of_std(file: &str) -> bool {
    if file.starts_with("/rustc/") || file.starts_with("/rust/deps/") || file.contains("/rustlib/src/") {
        return true;
    }
    if let Some(path) = file.strip_prefix("library/") {
        return path.split_once("/src/").is_some_and(|(name, _)| STD_CRATES.contains(&name));
    }
    let mut directories = file.split('/').zip(file.split('/').skip(1));
    directories.any(|(parent, name)| matches!(name, "library" | "vendor") && is_source_release(parent))
}

/// Whether a directory is named after a release of Rust, as `rustc-1.94.0-src` and `rust-1.94.0-1.fc43.x86_64` are.
fn is_source_release(directory: &str) -> bool {
    directory.starts_with("rustc-1.") || directory.starts_with("rust-1.")
}

/// Whether a source file belongs to a dependency that Cargo has fetched, or that is vendored.
pub fn is_file_of_dependency(file: &str) -> bool {
    // A profile with `trim-paths` replaces Cargo's directories with these.
    let is_trimmed = file.starts_with("/cargo/registry/") || file.starts_with("/cargo/git/");
    is_trimmed || ["/registry/src/", "/git/checkouts/", "/vendor/"].iter().any(|directory| file.contains(directory))
}

/// The crate of the first path in a demangled name, such as `core` in `<&str as core::fmt::Display>::fmt`.
///
/// A method of a primitive type, such as `<[store::Key]>::sort`, counts as one of `core`.
pub fn crate_of(name: &str) -> Option<&str> {
    if let Some((Qualifier { self_type, of_trait: None }, _)) = Qualifier::split(name)
        && !is_path(self_type.trim_start_matches("dyn "))
    {
        return Some("core");
    }
    let (start, _) = name.split_once("::")?;
    start.rsplit(|next| !is_in_identifier(next)).next()
}

/// Turns a demangled name into one that all instances of a generic function share.
///
/// The mangling v0, which is the default since Rust 1.97, records the type arguments of each instance. They can fill a
/// screen, and would count one function of the source as many. The result is written as in the older mangling:
/// `<store::Log<u8>>::append::<&str>::{closure#0}` becomes `store::Log::append::{{closure}}`. A trait keeps its
/// arguments, since they tell its implementations for one type apart.
pub fn plain_name(name: &str) -> String {
    let mut plain = String::with_capacity(name.len());
    let mut rest = name;
    while let Some(at) = rest.find(['<', '{']) {
        plain += &rest[..at];
        rest = &rest[at..];
        let follows_name = plain.ends_with(|last| is_in_identifier(last) || matches!(last, ':' | '}'));

        if let Some((_, after)) = rest.strip_prefix("{closure#").and_then(|number| number.split_once('}')) {
            plain += "{{closure}}";
            rest = after;
        } else if follows_name
            && !rest.starts_with("<impl ")
            && let Some((_, after)) = split_brackets(rest)
        {
            plain.truncate(plain.trim_end_matches("::").len());
            rest = after;
        } else if let Some((qualifier, after)) = Qualifier::split(rest) {
            plain += &qualifier.plain();
            rest = after;
        } else {
            plain += &rest[..1];
            rest = &rest[1..];
        }
    }
    plain + rest
}

/// The `<TYPE>` or `<TYPE as TRAIT>` before the name of a method.
struct Qualifier<'a> {
    self_type: &'a str,
    of_trait: Option<&'a str>,
}

impl<'a> Qualifier<'a> {
    /// The qualifier with which a name begins, and the rest of the name.
    fn split(name: &'a str) -> Option<(Qualifier<'a>, &'a str)> {
        const AS: &str = " as ";
        let (inner, rest) = split_brackets(name)?;
        let separator = depths(inner).find(|&(at, depth)| depth == 0 && inner[at..].starts_with(AS));
        let qualifier = match separator {
            Some((at, _)) => Qualifier { self_type: &inner[..at], of_trait: Some(&inner[at + AS.len()..]) },
            None => Qualifier { self_type: inner, of_trait: None },
        };
        Some((qualifier, rest))
    }

    fn plain(&self) -> String {
        let self_type = plain_name(self.self_type);
        match self.of_trait {
            Some(of_trait) => format!("<{self_type} as {of_trait}>"),
            None if is_path(&self_type) => self_type,
            None => format!("<{self_type}>"),
        }
    }
}

fn is_in_identifier(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

/// Whether a type is declared in a crate, unlike `str`, `[store::Key]` or `dyn store::Log`. One that is declared in a
/// method begins with a qualifier.
fn is_path(name: &str) -> bool {
    name.starts_with('<') || name.split_once("::").is_some_and(|(start, _)| start.chars().all(is_in_identifier))
}

/// Splits a text that begins with `<` into what the brackets enclose, and what follows.
fn split_brackets(text: &str) -> Option<(&str, &str)> {
    text.strip_prefix('<')?;
    let (end, _) = depths(text).find(|&(_, depth)| depth == 0)?;
    Some((&text[1..end], &text[end + 1..]))
}

/// The position of each character, and the number of angle brackets that are open after it.
fn depths(text: &str) -> impl Iterator<Item = (usize, isize)> {
    text.char_indices().scan(0, |depth, (at, next)| {
        match next {
            '<' => *depth += 1,
            // The `>` in a type such as `fn() -> u8` closes nothing.
            '>' if !text[..at].ends_with('-') => *depth -= 1,
            _ => {}
        }
        Some((at, *depth))
    })
}
