//! Translates the names, paths and texts of a Compose file into the spelling that a scenario needs.

use std::collections::BTreeSet;
use std::path::Path;

use regex_lite::Regex;
use seedbed::system::TARGET_KEYWORDS;

use super::project::Project;

/// The name of the role that runs the tests.
pub(super) const CLIENT: &str = "client";

/// The name of the role of a server. A dot becomes `_`, and `db-0`, which looks like the name of a node, becomes
/// `db_0`. A name that is reserved, or does not begin with a letter, gets a prefix.
pub(super) fn role_name(service: &str) -> String {
    let name = pattern(r"\.|-(\d+)$").replace_all(service, "_$1");
    let is_reserved = TARGET_KEYWORDS.iter().chain(&[CLIENT, "operator"]).any(|reserved| *reserved == name);
    if is_reserved || !name.starts_with(|c: char| c.is_ascii_alphabetic()) {
        format!("service_{name}")
    } else {
        name.into_owned()
    }
}

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("the pattern is valid")
}

/// All names that Docker resolves to a service.
pub(super) fn host_names<'a>(project: &'a Project, name: &'a str) -> BTreeSet<&'a str> {
    let Some(service) = project.services.get(name) else { return BTreeSet::new() };
    let mut names = BTreeSet::from([name]);
    names.extend(service.container_name.as_deref());
    names.extend(service.hostname.as_deref());
    for attachment in service.networks.values().flatten() {
        names.extend(attachment.aliases.iter().map(String::as_str));
    }

    // Any service can add a name with a link of the form `SERVICE:ALIAS`.
    for link in project.services.values().flat_map(|other| &other.links) {
        if let Some((target, alias)) = link.split_once(':')
            && target == name
        {
            names.insert(alias);
        }
    }
    names
}

/// Doubles each brace that a scenario would take for the start of a placeholder, such as `{name}`, or of the escape
/// `{{`. For example, `${port}` becomes `${{port}`, whereas `${PORT}` and `{"a": 1}` stay as they are.
pub(super) fn escape_braces(text: &str) -> String {
    // This matches `{{`, or `{` with an optional dotted prefix and a lower-case name that ends in `}` or `:`.
    let special = pattern(r"^\{(\{|([\w.-]*\.)?[a-z][a-z0-9_]*[}:])");
    let mut escaped = String::new();
    for (offset, c) in text.char_indices() {
        if special.is_match(&text[offset..]) {
            escaped.push('{');
        }
        escaped.push(c);
    }
    escaped
}

/// A path of the host, which is relative if it lies in the working directory, so that other clones can use it.
pub(super) fn host_path(path: &Path) -> String {
    let path = std::path::absolute(path).unwrap_or(path.to_owned());
    let Ok(working_directory) = std::env::current_dir() else { return path.display().to_string() };
    match path.strip_prefix(working_directory) {
        Ok(relative) if relative.as_os_str().is_empty() => ".".to_owned(),
        Ok(relative) => relative.display().to_string(),
        Err(_) => path.display().to_string(),
    }
}
