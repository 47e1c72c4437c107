//! The placeholders `{project}` and `{home}` in the scenario of a test.
//!
//! A test sees the host's files at their absolute paths. Its scenario must not contain those paths, or a copy of it
//! would still test the checkout in which it was written. So for a project in `/home/a/work/member`, the path
//! `/home/a/work/target` is written as `{project}/../target`.

use std::path::Path;

use seedbed::host::Places;

const PROJECT: &str = "{project}";
const HOME: &str = "{home}";
const PARENT: &str = "/..";
/// A literal `{`, where the text itself has what looks like a placeholder.
const BRACE: &str = "{brace}";

/// Puts placeholders in place of the directories in a text, such as a path, a list of paths or `--flag=PATH`. `root` is
/// the project or an ancestor of it, such as its workspace, which moves with it.
pub fn abbreviate(text: &str, places: &Places, root: &Path) -> String {
    // Text that already looks like a placeholder is escaped: `{home}` becomes `{brace}home}`.
    let mut text = text.to_owned();
    for placeholder in [BRACE, PROJECT, HOME] {
        text = text.replace(placeholder, &placeholder.replacen('{', BRACE, 1));
    }

    // The most specific directory is replaced first.
    let directories = places.project.ancestors().take_while(|directory| directory.starts_with(root));
    for (levels, directory) in directories.enumerate() {
        text = replace_directory(&text, directory, &ancestor_placeholder(levels));
    }
    replace_directory(&text, &places.home, HOME)
}

/// The placeholder for the directory that is `levels` above the project.
fn ancestor_placeholder(levels: usize) -> String {
    format!("{PROJECT}{}", PARENT.repeat(levels))
}

/// Replaces a directory wherever a path in the text begins with it. `/a/b` matches neither `/x/a/b` nor `/a/bc`.
fn replace_directory(text: &str, directory: &Path, placeholder: &str) -> String {
    // The directory `/` is never replaced, since every path would match it.
    let Some(directory) = directory.to_str().filter(|path| path.len() > 1) else { return text.to_owned() };

    let separators = [':', '=', ' '];
    let mut replaced = String::new();
    let mut copied = 0;
    for (start, _) in text.match_indices(directory) {
        let end = start + directory.len();
        let begins_path = start == 0 || text[..start].ends_with(separators);
        let ends_name = end == text.len() || text[end..].starts_with(['/', ':']);
        if begins_path && ends_name {
            replaced += &text[copied..start];
            replaced += placeholder;
            copied = end;
        }
    }
    replaced + &text[copied..]
}

/// The inverse of [`abbreviate`].
pub fn expand(text: &str, places: &Places) -> String {
    let mut text = text.replace(HOME, &places.home.to_string_lossy());
    // The longest placeholder comes first, because `{project}` is a prefix of `{project}/..`.
    let ancestors = Vec::from_iter(places.project.ancestors());
    for (levels, directory) in ancestors.iter().enumerate().rev() {
        text = text.replace(&ancestor_placeholder(levels), &directory.to_string_lossy());
    }
    text.replace(BRACE, "{")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_follow_the_project_and_the_home_directory() {
        let first = Places { project: "/home/a/work/member".into(), home: "/home/a".into() };
        let second = Places { project: "/ci/member".into(), home: "/root".into() };
        let text = "/home/a/work/member/bin:/home/a/work/target:/home/a/worker:/opt/home/a";
        let short = abbreviate(text, &first, Path::new("/home/a/work"));
        assert_eq!(short, "{project}/bin:{project}/../target:{home}/worker:/opt/home/a");
        assert_eq!(expand(&short, &first), text);
        assert_eq!(expand(&short, &second), "/ci/member/bin:/ci/target:/root/worker:/opt/home/a");

        // Text that only looks like a placeholder stays as it is.
        let literal = "echo ${project} {home} {brace}";
        assert_eq!(expand(&abbreviate(literal, &first, &first.project), &second), literal);
    }
}
