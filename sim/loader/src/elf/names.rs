//! Normalizes the names of functions, so that a name in a scenario can be compared with the symbols of an executable.
//!
//! A *normalized* name is the path of the function as it is written in the source, without types. One such name
//! therefore stands for all overloads, generic instances and compiler-made clones. Normalizing it again has no effect.
//!
//! | language | symbol or printed name | normalized |
//! |---|---|---|
//! | C | `trim.constprop.0` | `trim` |
//! | C++ | `_ZN5store3Log6appendEi` | `store::Log::append` |
//! | Rust | `<store::Log<T> as std::io::Write>::flush` | `store::Log::flush` |
//! | Go | `main.(*Queue).Push` | `main.Queue.Push` |

use cpp_demangle::{DemangleOptions, Symbol};

/// The kinds of clone that GCC and LLVM make, as in `append.isra.0`. `.cold` is not one: it is a piece of a function's
/// body, which is jumped to.
const CLONES: [&str; 8] = ["isra", "constprop", "part", "lto_priv", "clone", "llvm", "specialized", "__uniq"];

/// The operators of C++ that would be mistaken for parameters or type arguments. A longer one comes first.
const BRACKET_OPERATORS: [&str; 7] = ["()", "[]", "<=>", "<<=", "<<", "<=", "<"];

/// Normalizes a symbol of C, C++, Rust or Go, or its name as `nm`, a debugger or a backtrace prints it.
pub(crate) fn normalized(name: &str) -> String {
    let name = without_version(name);
    if let Some(function) = name.strip_suffix(" [clone .cold]") {
        return normalized(function) + ".cold";
    }

    // A function in Go's assembly language has its calling convention as a suffix.
    let name = name.trim_end_matches(".abi0");
    let name = without_clone_suffixes(name);
    // Go does not mangle its symbols, but escapes a dot in the name of a package.
    let name = demangled(name).unwrap_or_else(|| name.replace("%2e", "."));
    without_rust_hash(without_types(&name))
}

/// A normalized name, and then the same with fewer and fewer directories of its Go package.
pub(crate) fn spellings(name: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(name), |&name| without_first_directory(name))
}

fn without_first_directory(name: &str) -> Option<&str> {
    let (_, rest) = name.split_once('/')?;
    // Unlike the name of `operator/`, that of a Go function has a dot after its last slash.
    rest.contains('.').then_some(rest)
}

/// Removes the version from a symbol of a library, such as `trim@@GLIBC_2.2.5`.
fn without_version(symbol: &str) -> &str {
    match symbol.find("@@").or_else(|| symbol.find("@GLIBC")) {
        Some(end) => &symbol[..end],
        None => symbol,
    }
}

/// Removes the hash from a name such as `store::append::h0123456789abcdef`.
fn without_rust_hash(name: String) -> String {
    match name.rsplit_once("::h") {
        Some((path, hash)) if hash.len() == 16 && hash.bytes().all(|byte| byte.is_ascii_hexdigit()) => path.to_owned(),
        _ => name,
    }
}

/// Removes all suffixes of the form `.KIND.NUMBER`, where the kind is one of the [`CLONES`].
fn without_clone_suffixes(symbol: &str) -> &str {
    let Some((rest, number)) = symbol.rsplit_once('.') else { return symbol };
    let Some((original, kind)) = rest.rsplit_once('.') else { return symbol };
    let is_number = !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit());
    if is_number && CLONES.contains(&kind) { without_clone_suffixes(original) } else { symbol }
}

/// Demangles a symbol of Rust or C++. Returns `None` for any other symbol.
fn demangled(symbol: &str) -> Option<String> {
    if !symbol.starts_with("_Z") && !symbol.starts_with("_R") {
        return None;
    }
    if let Ok(name) = rustc_demangle::try_demangle(symbol) {
        return Some(format!("{name:#}"));
    }

    // A suffix such as `.cold` is kept as it is.
    let (mangled, suffix) = symbol.split_at(symbol.find('.').unwrap_or(symbol.len()));
    let options = DemangleOptions::new().no_params().no_return_type();
    let parsed = Symbol::new(mangled).ok()?;
    let name = parsed.demangle_with_options(&options).ok()?;
    Some(name + suffix)
}

/// Removes the return type, the parameters, the qualifiers and the type arguments from a demangled name.
fn without_types(demangled: &str) -> String {
    let mut scanner = Scanner { rest: demangled, name: String::new(), is_after_name: false };
    while let Some(next) = scanner.rest.chars().next() {
        scanner.consume(next);
    }
    scanner.name
}

/// Reads a demangled name from left to right, and keeps the parts that belong to the normalized name.
///
/// For `void Log<int>::append(int) const`, it first collects `void`, and discards that at the blank, since it was the
/// return type. It then collects `Log` and `::append`, and skips both pairs of brackets and the final qualifier.
struct Scanner<'a> {
    /// The input that has not been read.
    rest: &'a str,
    /// The output so far.
    name: String,
    /// Whether parameters or an operator have been read. After that, a blank cannot end the return type.
    is_after_name: bool,
}

impl Scanner<'_> {
    /// Consumes one token. `next` is its first character.
    fn consume(&mut self, next: char) {
        let starts_component = self.name.is_empty() || self.name.ends_with("::");
        if starts_component && let Some(operator) = operator_at(self.rest) {
            self.name += operator.trim_end();
            self.rest = &self.rest[operator.len()..];
            self.is_after_name = true;
            return;
        }

        // The two manglings of Rust name a closure differently: `{closure#0}` and `{{closure}}`.
        if let Some(closure) = self.rest.strip_prefix("{closure#") {
            self.name += "{{closure}}";
            self.rest = closure.split_once('}').map_or("", |(_, after)| after);
            return;
        }

        match next {
            '<' => self.consume_brackets('<', '>'),
            '(' => self.consume_brackets('(', ')'),
            '[' => self.consume_brackets('[', ']'),
            ' ' => self.consume_blank(),
            _ => {
                self.name.push(next);
                self.rest = &self.rest[next.len_utf8()..];
            }
        }
    }

    fn consume_brackets(&mut self, open: char, close: char) {
        let (inner, after) = split_brackets(self.rest, open, close);
        self.rest = after;

        if open == '<' && (self.name.is_empty() || inner.starts_with("impl ")) {
            // A method of Rust is named after its type: `<Log as Write>::flush`, `io::<impl Write for Log>::flush`.
            self.name = without_types(implementing_type(inner));
        } else if open == '(' && self.name.ends_with('.') {
            // So is a method of Go: `main.(*Queue).Push`.
            self.name += &without_types(inner.trim_start_matches('*'));
        } else if inner == "anonymous namespace" {
            self.rest = self.rest.trim_start_matches("::");
        } else {
            // Parameters and type arguments are dropped, together with the `::` of Rust's `append::<u8>`.
            let len = self.name.trim_end_matches("::").len();
            self.name.truncate(len);
            self.is_after_name |= open == '(';
        }
    }

    fn consume_blank(&mut self) {
        if self.is_after_name {
            // Qualifiers such as `const &` follow.
            self.rest = self.rest.trim_start_matches(|c: char| c.is_alphabetic() || " &".contains(c));
            return;
        }

        // gdb puts a blank before the arguments. Any other blank shows that the output so far is the return type.
        self.rest = &self.rest[1..];
        let precedes_arguments = self.rest.starts_with('(') && !self.rest.starts_with("(anonymous namespace)");
        if !precedes_arguments {
            self.name.clear();
        }
    }
}

/// Returns `Log` for both `Log as Write` and `impl Write for Log`.
fn implementing_type(header: &str) -> &str {
    let after_for = header.rsplit_once(" for ").map_or(header, |(_, after)| after);
    after_for.split_once(" as ").map_or(after_for, |(before, _)| before)
}

/// The name of the operator with which a text begins, such as `operator<<` or `operator bool`.
fn operator_at(text: &str) -> Option<&str> {
    let symbol = text.strip_prefix("operator")?;
    // The word may also be a part of an identifier, or the name of a module.
    if symbol.starts_with(|next: char| next.is_alphanumeric() || "_:.".contains(next)) {
        return None;
    }

    // The name ends at a tag such as `[abi:cxx11]`, at the parameters, or at the type arguments.
    let symbol = symbol.split_once("[abi:").map_or(symbol, |(symbol, _)| symbol);
    let len = match BRACKET_OPERATORS.iter().find(|operator| symbol.starts_with(**operator)) {
        Some(operator) => operator.len(),
        None => symbol.find(['(', '<']).unwrap_or(symbol.len()),
    };
    Some(&text[.."operator".len() + len])
}

/// Splits a text that begins with a bracket into what the bracket encloses, and what follows.
fn split_brackets(text: &str, open: char, close: char) -> (&str, &str) {
    let mut depth = 0;
    for (at, next) in text.char_indices() {
        // The `>` in a type such as `fn() -> u8` closes nothing.
        let is_arrow = next == '>' && text[..at].ends_with('-');
        if next == open {
            depth += 1;
        } else if next == close && !is_arrow {
            depth -= 1;
        }
        if depth == 0 {
            return (&text[1..at], &text[at + 1..]);
        }
    }
    (&text[1..], "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_spellings_of_a_function_have_one_name() {
        // Each row begins with the normalized name.
        let rows: &[&[&str]] = &[
            &["trim", "trim.part.0", "trim.constprop.0.isra.0", "trim.llvm.123", "trim@@GLIBC_2.2.5", "_ZL4trimi"],
            &["trim", "_ZN12_GLOBAL__N_14trimEv", "(anonymous namespace)::trim()", "unsigned int* trim<int>(int)"],
            &["trim.cold", "_Z4trimi.cold", "trim(int) [clone .cold]"],
            &["trim", "trim@@STORE_3.0.0", "trim (length=0x1)", "void (anonymous namespace)::trim<int>()"],
            &["store::Log::append", "_ZN5store3Log6appendEi", "_ZNK5store3Log6appendEPKc.isra.0"],
            &["store::Log::append", "_ZN5store3LogIiE6appendIcEEvT_", "_ZN5store3Log6appendB5cxx11Ev"],
            &["store::Log::append", "store::Log::append(int (*)(int)) const & [clone .part.0]"],
            &["store::Log::~Log", "_ZN5store3LogD2Ev", "store::Log<std::pair<int, int> >::~Log()"],
            &["Log::operator<<", "_ZN3LoglsEi", "_ZN3LoglsIiEEvT_", "void Log::operator<< <int>(int)"],
            &["Log::operator<", "_ZNK3LogltERKS_", "_ZN3LogltIiEEbT_"],
            &["Log::operator()", "_ZN3LogclEi", "Log::operator()(int) const"],
            &["Log::operator[]", "_ZN3LogixEi"],
            &["Log::operator->", "_ZN3LogptEv"],
            &["Log::operator bool", "_ZNK3LogcvbEv", "Log::operator bool() const"],
            &["operator new[]", "_Znam", "operator new[](unsigned long)"],
            &["store::append", "_ZN5store6append17h0123456789abcdefE", "store::append::h0123456789abcdef"],
            &["store::append", "_RINvCs1_5store6appendhEB2_", "store::append::<fn() -> u8>"],
            &["store::Log::flush", "<store::Log<T> as std::io::Write>::flush", "<store::Log<u8>>::flush"],
            &["store::Log::flush", "store::io::<impl std::io::Write for store::Log>::flush"],
            &[
                "store::Log::flush",
                "store::io::<impl store::Log>::flush",
                "_ZN5store12Log$LT$T$GT$5flush17h0123456789abcdefE",
            ],
            &["store::run::{{closure}}", "store::run::<u8>::{closure#0}"],
            &["store::operator::run"],
            &["main.Last", "main.Last[...]", "main.Last[go.shape.[]struct { a/b.C int }_0]"],
            &["main.Queue.Push", "main.(*Queue).Push", "main.(*Queue[go.shape.string]).Push", "main.Queue[...].Push"],
            &["main.Queue.Map", "main.(*Queue[go.shape.int]).Map[go.shape.string]", "main.(*Queue[...]).Map[...]"],
            &["example.org/yaml.v3.Marshal", "example.org/yaml%2ev3.Marshal"],
            &["main.part.run.func1.2"],
        ];
        for row in rows {
            for spelling in *row {
                assert_eq!(normalized(spelling), row[0], "{spelling}");
            }
        }
    }

    #[test]
    fn only_the_directories_of_a_package_can_be_omitted() {
        assert_eq!(Vec::from_iter(spellings("a.org/b/wal.cut")), ["a.org/b/wal.cut", "b/wal.cut", "wal.cut"]);
        assert_eq!(Vec::from_iter(spellings("Ratio::operator/=")), ["Ratio::operator/="]);
    }
}
