//! Each test builds repositories with a script, and lists the files that are private and those that are not.

use std::process::Command;

use seedbed::host::HostLink;
use tempfile::TempDir;

use super::*;

/// The functions of each script. `commit` makes the working directory a repository, with all that it does not ignore.
const PRELUDE: &str = r#"
    umask 022; chmod 755 .
    git() { command git -c user.name=n -c user.email=n@example.invalid -c protocol.file.allow=always "$@"; }
    put() { for file; do mkdir -p "$(dirname "$file")"; echo "$file" >>"$file"; done; }
    ignore() { printf '%s\n' "$@" >>.gitignore; }
    commit() { git init -q .; git add .; git commit -q --allow-empty -m m; }
    mkdir app; cd app
"#;

/// A directory with a project in `app`.
struct Host {
    _directory: TempDir,
    inputs: Inputs,
}

impl Host {
    fn new(script: &str) -> Host {
        let directory = tempfile::tempdir().unwrap();
        let home = canonical(directory.path());
        let mut shell = Command::new("sh");
        shell.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).env("GIT_CONFIG_NOSYSTEM", "1");
        let output = shell.current_dir(&home).args(["-ec", &format!("{PRELUDE}{script}")]).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let places = Places { project: home.join("app"), home };
        Host { _directory: directory, inputs: Inputs { places, ..Inputs::default() } }
    }

    /// Records links as the simulator does when it resolves them.
    fn with_links(mut self, links: &str) -> Host {
        for link in links.split_whitespace() {
            let target = self.inputs.places.project.join(link).read_link().unwrap();
            self.inputs.files.links.insert(link.into(), HostLink { target, modified: 0 });
        }
        self
    }

    /// Checks the verdicts for a run that has read all these files, and returns the errors of Git.
    #[track_caller]
    fn check(&self, private: &str, public: &str) -> BTreeSet<String> {
        let mut inputs = self.inputs.clone();
        for file in private.split_whitespace().chain(public.split_whitespace()) {
            assert!(inputs.places.project.join(file).is_file(), "{file} is missing");
            inputs.files.note_read(file.as_ref(), "");
        }
        let found = find(&inputs);
        assert_eq!(found.files, private.split_whitespace().map(PathBuf::from).collect(), "{:?}", found.git_errors);
        found.git_errors
    }

    fn publishes(&self, file: &str) -> bool {
        is_published(&self.inputs.places.project.join(file))
    }
}

#[test]
fn the_directory_of_git_is_private_except_for_its_references() {
    let host = Host::new(
        "mkdir ../lib; (cd ../lib; put a; commit)
        git init -q --bare fixture.git; put config docs/HEAD docs/config; ignore vendor; commit
        git tag v1; git pack-refs; git tag v2; git submodule -q add ../lib sub; git worktree add -q ../linked
        git clone -q ../lib vendor/lib; git clone -q --bare . ../bare; git -C ../bare worktree add -q inner
        put .git/objects/pack/p .git/hooks/h .git/worktrees/linked/config.worktree ../bare/inner/new docs/new
        echo '#!/bin/sh' >.git/hooks/h; chmod +x .git/hooks/h",
    );
    host.check(
        ".git/config .git/index .git/logs/HEAD .git/objects/pack/p .git/hooks/h .git/modules/sub/config
        .git/worktrees/linked/config.worktree vendor/lib/.git/config ../bare/config",
        ".git/HEAD .git/packed-refs .git/refs/tags/v2 .git/modules/sub/HEAD .git/worktrees/linked/commondir sub/.git
        .gitignore .gitmodules config docs/new fixture.git/config ../linked/.git ../linked/config ../bare/inner/new",
    );
}

#[test]
fn the_configuration_of_git_is_private_wherever_it_is() {
    let host = Host::new(
        r#"put templates/.gitconfig; commit
        put ../.gitconfig ../.git-credentials ../.config/git/config ../.config/git/credentials ../.config/git/ignore
        git config -f ../included http.extraHeader token; git config include.path ../../included
        mkdir -p ../plain/etc ../etc; git config -f ../plain/etc/gitconfig safe.directory '*'
        git config -f ../etc/gitconfig url.https://token@example.invalid.insteadOf https://example.invalid"#,
    );
    host.check(
        "../.gitconfig ../.git-credentials ../.config/git/config ../.config/git/credentials ../included
        ../etc/gitconfig",
        "templates/.gitconfig ../.config/git/ignore ../plain/etc/gitconfig",
    );
}

const LINKS: &str = "
    put example; ignore .env '*.local' secrets node_modules; ln -s ../shared/b tracked.env; commit
    put ../shared/a ../shared/b ../shared/c ../shared/d ../shared/e ../vault/key packages/p/new.js
    ln -s ../shared/a .env; ln -s ../vault secrets; ln -s ../shared/e ../vault/far
    ln -s middle.local first; ln -s ../shared/c middle.local
    ln -s example example.local; ln -s ../shared/d plain; ln -s . self.local; ln -s loop loop; ln -s . ../vault/again
    mkdir node_modules; ln -s ../packages/p node_modules/p";

#[test]
fn a_path_is_judged_by_each_link_in_it() {
    let host = Host::new(LINKS);
    host.check(
        ".env ../shared/a tracked.env first secrets/key secrets/far",
        "example.local plain node_modules/p/new.js self.local/packages/p/new.js",
    );
    assert_eq!(["tracked.env", "example.local"].map(|file| host.publishes(file)), [false, true]);
}

#[test]
fn a_target_is_judged_by_the_recorded_links_to_it() {
    let links = ".env tracked.env first secrets ../vault/far ../vault/again example.local plain self.local loop
        node_modules/p";
    let host = Host::new(LINKS).with_links(links);
    std::fs::remove_file(host.inputs.places.project.join(".env")).unwrap();
    host.check("../shared/a ../shared/b ../shared/c ../shared/e ../vault/key", "example ../shared/d packages/p/new.js");
}

#[test]
fn an_ignored_repository_is_private_unless_it_is_software() {
    let host = Host::new(
        "mkdir ../lib; (cd ../lib; put a.key; ignore local; commit)
        ignore secrets deps '*.key'; commit; git submodule -q add ../lib sub
        for clone in secrets deps/lib beside; do git clone -q ../lib $clone; done
        git -C secrets submodule -q add ../lib inner
        put secrets/new sub/new.key sub/local deps/lib/local beside/new",
    );
    let errors = host.check(
        "secrets/a.key secrets/new secrets/inner/a.key sub/local deps/lib/local beside/a.key",
        "sub/a.key sub/new.key deps/lib/a.key beside/new beside/.gitignore",
    );
    assert!(errors.is_empty(), "{errors:?}");
    assert_eq!(["secrets/a.key", "sub/a.key"].map(|file| host.publishes(file)), [false, true]);
}

#[test]
fn a_repository_that_ignores_the_whole_project_is_not_asked() {
    Host::new("(cd ..; ignore '*'; commit); put old; commit; put new ../notes").check("../notes", "old new");
}

#[test]
fn contents_that_git_is_kept_from_seeing_are_private() {
    let host = Host::new(
        "put skipped assumed lib/both same edited encrypted unfiltered large
        printf '%s\\n' 'encrypted filter=crypt' 'unfiltered filter=unknown' 'large filter=lfs' >.gitattributes
        git init -q .; git config filter.crypt.clean 'tr a-z b-za'; commit
        git update-index --skip-worktree skipped lib/both same; git update-index --assume-unchanged assumed lib/both
        put skipped assumed lib/both edited large",
    );
    host.check("skipped assumed lib/both encrypted", "same edited unfiltered large");
    assert_eq!(["skipped", "assumed", "same"].map(|file| host.publishes(file)), [false, false, true]);
}

#[test]
fn without_an_answer_from_git_only_certain_software_is_public() {
    let host = Host::new("put data lib/a.key node_modules/p/index.js; commit; echo damaged >.git/index");
    assert_eq!(host.check("data lib/a.key", "node_modules/p/index.js").len(), 1);
    assert_eq!(host.check("", "node_modules/p/index.js").len(), 0);
}
