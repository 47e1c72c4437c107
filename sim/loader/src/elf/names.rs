//! The *normalized* name of a function, to which all its symbols and all the ways to write them reduce.
//!
//! It is the path of the function as its source has it, without types: `store::Log::append`, `main.Queue.Push`. So one
//! name stands for all overloads, instances and clones. Names from symbol tables and names that a user has written are
//! normalized alike, and a normalized name stays as it is.

use cpp_demangle::{DemangleOptions, Symbol};

/// The kinds of clone that GCC and LLVM make, as in `append.isra.0`. `.cold` is not one: it is a piece of a function's
/// body, which is jumped to.
const CLONES: [&str; 8] = ["isra", "constprop", "part", "lto_priv", "clone", "llvm", "specialized", "__uniq"];

/// The operators of C++ that would be mistaken for parameters or type arguments. A longer one comes first.
const BRACKET_OPERATORS: [&str; 7] = ["()", "[]", "<=>", "<<=", "<<", "<=", "<"];

/// Normalizes a symbol of C, C++, Rust or Go, or its name as `nm`, a debugger or a backtrace prints it.
pub(crate) fn normalized(name: &str) -> String {
    // A symbol of a library may have a version, and a function in Go's assembly language has its calling convention.
    let name = name.split_once("@@").or_else(|| name.split_once("@GLIBC")).map_or(name, |(name, _)| name);
    if let Some(function) = name.strip_suffix(" [clone .cold]") {
        return normalized(function) + ".cold";
    }
    let name = without_clone_suffixes(name.trim_end_matches(".abi0"));
    let name = without_types(&demangled(name).unwrap_or_else(|| name.replace("%2e", ".")));
    match name.rsplit_once("::h") {
        Some((path, hash)) if hash.len() == 16 && hash.bytes().all(|byte| byte.is_ascii_hexdigit()) => path.to_owned(),
        _ => name,
    }
}

/// A normalized name, and then the same with fewer and fewer directories of its Go package.
pub(crate) fn spellings(name: &str) -> impl Iterator<Item = &str> {
    // Unlike the name of `operator/`, that of a Go function has a dot after its last slash.
    std::iter::successors(Some(name), |name| name.split_once('/').map(|(_, rest)| rest).filter(|it| it.contains('.')))
}

fn without_clone_suffixes(symbol: &str) -> &str {
    let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit()) && !text.is_empty();
    match symbol.rsplit_once('.').filter(|(_, number)| is_number(number)).and_then(|(rest, _)| rest.rsplit_once('.')) {
        Some((original, kind)) if CLONES.contains(&kind) => without_clone_suffixes(original),
        _ => symbol,
    }
}

fn demangled(symbol: &str) -> Option<String> {
    if !symbol.starts_with("_Z") && !symbol.starts_with("_R") {
        return None;
    }
    if let Ok(name) = rustc_demangle::try_demangle(symbol) {
        return Some(format!("{name:#}"));
    }
    let (mangled, suffix) = symbol.split_at(symbol.find('.').unwrap_or(symbol.len()));
    let options = DemangleOptions::new().no_params().no_return_type();
    Some(Symbol::new(mangled).ok()?.demangle_with_options(&options).ok()? + suffix)
}

/// Removes the return type, the parameters, the qualifiers and the type arguments from a demangled name.
fn without_types(mut rest: &str) -> String {
    let mut name = String::new();
    let mut has_parameters = false;
    while let Some(next) = rest.chars().next() {
        if (name.is_empty() || name.ends_with("::"))
            && let Some(operator) = operator_at(rest)
        {
            name += operator.trim_end();
            rest = &rest[operator.len()..];
            has_parameters = true;
        } else if let Some(closure) = rest.strip_prefix("{closure#") {
            // The two manglings of Rust name a closure differently.
            name += "{{closure}}";
            rest = closure.split_once('}').map_or("", |(_, after)| after);
        } else if let Some(close) = [('<', '>'), ('(', ')'), ('[', ']')].iter().find(|(open, _)| *open == next) {
            let (inner, after) = split_brackets(rest, *close);
            rest = after;
            if next == '<' && (name.is_empty() || inner.starts_with("impl ")) {
                // A method of Rust is named after its type: `<Log as Write>::flush`, `io::<impl Write for Log>::flush`.
                let own = inner.rsplit_once(" for ").map_or(inner, |(_, own)| own);
                name = without_types(own.split_once(" as ").map_or(own, |(own, _)| own));
            } else if next == '(' && name.ends_with('.') {
                // So is one of Go: `main.(*Queue).Push`.
                name += &without_types(inner.trim_start_matches('*'));
            } else if inner == "anonymous namespace" {
                rest = rest.trim_start_matches("::");
            } else {
                name.truncate(name.trim_end_matches("::").len());
                has_parameters |= next == '(';
            }
        } else if next == ' ' && has_parameters {
            rest = rest.trim_start_matches(|it: char| it.is_alphabetic() || " &".contains(it));
        } else if rest.starts_with(" (") && !rest.starts_with(" (anonymous namespace)") {
            // gdb puts a blank before the arguments.
            rest = &rest[1..];
        } else {
            // What has come before a blank was the return type.
            if next == ' ' {
                name.clear()
            } else {
                name.push(next)
            }
            rest = &rest[next.len_utf8()..];
        }
    }
    name
}

/// The name of the operator with which a text begins, such as `operator<<` or `operator bool`.
fn operator_at(text: &str) -> Option<&str> {
    let symbol = text.strip_prefix("operator")?;
    // The word may also be a part of an identifier, or the name of a module.
    if symbol.starts_with(|next: char| next.is_alphanumeric() || "_:.".contains(next)) {
        return None;
    }
    let symbol = symbol.split_once("[abi:").map_or(symbol, |(symbol, _)| symbol);
    let len = match BRACKET_OPERATORS.iter().find(|operator| symbol.starts_with(**operator)) {
        Some(operator) => operator.len(),
        None => symbol.find(['(', '<']).unwrap_or(symbol.len()),
    };
    Some(&text[.."operator".len() + len])
}

/// Splits a text that begins with a bracket into what the bracket encloses, and what follows.
fn split_brackets(text: &str, (open, close): (char, char)) -> (&str, &str) {
    let mut depth = 0;
    for (at, next) in text.char_indices() {
        let is_arrow = next == '>' && text[..at].ends_with('-');
        depth += i32::from(next == open) - i32::from(next == close && !is_arrow);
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
            &["example.org/yaml.v3.Marshal", "example.org/yaml%2ev3.Marshal"],
            &["main.part.run.func1.2"],
        ];
        for row in rows {
            row.iter().for_each(|spelling| assert_eq!(normalized(spelling), row[0], "{spelling}"));
        }
    }

    #[test]
    fn only_the_directories_of_a_package_can_be_omitted() {
        assert_eq!(Vec::from_iter(spellings("a.org/b/wal.cut")), ["a.org/b/wal.cut", "b/wal.cut", "wal.cut"]);
        assert_eq!(Vec::from_iter(spellings("Ratio::operator/=")), ["Ratio::operator/="]);
    }
}
