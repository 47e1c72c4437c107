//! Checks the links of all Markdown files, and the table of contents of the book.

use std::fs;
use std::path::Path;

use super::BOOK;
use crate::{files, root};

/// The book is also read apart from the repository, so its links must stay inside it.
#[test]
fn relative_links_resolve() {
    let mut links = 0;
    let mut broken = Vec::new();
    for page in files(root(), "md") {
        for target in relative_links(&fs::read_to_string(&page).unwrap()) {
            links += 1;
            if !is_valid_link(&page, target) {
                broken.push(format!("{}: {target}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{links} links, of which these are broken: {broken:#?}");
    assert!(links > 100, "{links}");
}

/// The targets of the inline links and of the link definitions of a page, without URLs.
fn relative_links(text: &str) -> Vec<&str> {
    let mut targets: Vec<&str> = text.split("](").skip(1).filter_map(|rest| rest.split(')').next()).collect();
    for line in text.lines().filter(|line| line.starts_with('[')) {
        if let Some((_, target)) = line.split_once("]: ") {
            targets.push(target);
        }
    }
    targets.retain(|target| !target.contains("://"));
    targets
}

fn is_valid_link(page: &Path, target: &str) -> bool {
    let (path, anchor) = target.split_once('#').unwrap_or((target, ""));
    let file = if path.is_empty() { page.to_owned() } else { page.parent().unwrap().join(path) };
    let Ok(file) = file.canonicalize() else { return false };

    let book = root().join(BOOK);
    let leaves_book = page.starts_with(&book) && !file.starts_with(&book);
    !leaves_book && (anchor.is_empty() || has_heading(&file, anchor))
}

#[test]
fn the_table_of_contents_has_every_page() {
    let book = root().join(BOOK);
    let contents = fs::read_to_string(book.join("SUMMARY.md")).unwrap();
    for page in files(&book, "md").iter().filter(|page| !page.ends_with("SUMMARY.md")) {
        let link = format!("]({})", page.strip_prefix(&book).unwrap().display());
        assert!(contents.contains(&link), "{}", page.display());
    }
}

/// A heading's anchor is its words in lower case, with hyphens between them.
fn has_heading(file: &Path, anchor: &str) -> bool {
    fs::read_to_string(file).unwrap().lines().filter(|line| line.starts_with('#')).any(|heading| {
        let words = heading.replace(|c: char| !c.is_alphanumeric() && !" -_".contains(c), "");
        words.trim().replace(' ', "-").to_lowercase() == anchor
    })
}
