//! Container images: their layers, their configuration, their sources, and their errors.

use std::fs;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::LazyLock;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tar::EntryType;
use tempfile::TempDir;

use super::{Ended, launch, program};
use crate::dst::assert_has;

/// A layer with a few of the host's commands and their libraries.
static BASE: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let line = r#"for command in sh cat stat; do path=$(command -v $command) && install -D "$path" bin/$command &&
        for library in $(ldd "$path" | grep -o '/[^ ]*'); do install -D "$library" ".$library"; done; done; tar c *"#;
    let root = tempfile::tempdir().unwrap();
    Command::new("sh").args(["-c", line]).current_dir(&root).output().unwrap().stdout
});

/// A layer whose entries belong to 70:71. The text `->PATH` is a symbolic link, `=>PATH` a hard link, `/` a directory.
fn layer(entries: &[(&str, &str)]) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (path, text) in entries {
        let mut header = tar::Header::new_gnu();
        let (kind, target, contents) = match text.split_at_checked(2) {
            Some(("->", target)) => (EntryType::Symlink, target, ""),
            Some(("=>", target)) => (EntryType::Link, target, ""),
            _ if *text == "/" => (EntryType::Directory, "", ""),
            _ => (EntryType::Regular, "", *text),
        };
        header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
        header.set_link_name_literal(target).unwrap();
        header.set_entry_type(kind);
        header.set_size(contents.len() as u64);
        header.set_mode(0o750);
        header.set_uid(70);
        header.set_gid(71);
        header.set_mtime(1234);
        header.set_cksum();
        archive.append(&header, contents.as_bytes()).unwrap();
    }
    archive.into_inner().unwrap()
}

fn digest(bytes: &[u8]) -> String {
    format!("sha256:{:x}", Sha256::digest(bytes))
}

fn blob_path(digest: &str) -> String {
    format!("layout/blobs/{}", digest.replace(':', "/"))
}

/// A working directory with its own cache, and its own directory `bin` at the start of `PATH`.
pub(super) struct Project(TempDir);

impl Project {
    pub(super) fn new() -> Project {
        Project(tempfile::tempdir().unwrap())
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub(super) fn write(&self, name: &str, contents: impl AsRef<[u8]>) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), contents).unwrap();
        fs::set_permissions(self.path(name), fs::Permissions::from_mode(0o755)).unwrap();
    }

    /// Runs a shell line. A tool that a test executes must be written this way: a concurrent fork could otherwise
    /// inherit its descriptor, and cause `ETXTBSY`.
    pub(super) fn shell(&self, line: &str) {
        assert!(Command::new("sh").args(["-ec", line]).current_dir(&self.0).status().unwrap().success(), "{line}");
    }

    pub(super) fn dst(&self, line: &str) -> Ended {
        let mut command = Command::new(program());
        command.env("PATH", format!("{}:{}", self.path("bin").display(), std::env::var("PATH").unwrap()));
        command.env("XDG_CACHE_HOME", self.path("cache")).env("DST_STORE", "");
        launch(command, &self.0, line, "").end()
    }

    fn blob(&self, bytes: impl AsRef<[u8]>) -> Value {
        let digest = digest(bytes.as_ref());
        self.write(&blob_path(&digest), &bytes);
        let kind = if bytes.as_ref().starts_with(b"{") { "config.v1+json" } else { "layer.v1.tar+gzip" };
        let media_type = format!("application/vnd.oci.image.{kind}");
        json!({ "digest": digest, "size": bytes.as_ref().len(), "mediaType": media_type })
    }

    /// Writes `layout` with one image of [`BASE`] and further layers, and returns its manifest.
    pub(super) fn image(&self, config: Value, layers: &[Vec<u8>]) -> Value {
        let layers = || [&*BASE].into_iter().chain(layers);
        let rootfs = json!({ "type": "layers", "diff_ids": Vec::from_iter(layers().map(|layer| digest(layer))) });
        let config = json!({ "os": "linux", "architecture": "amd64", "config": config, "rootfs": rootfs });
        let layers = Vec::from_iter(layers().map(|layer| self.blob(gzip(layer))));
        let manifest = json!({ "schemaVersion": 2, "config": self.blob(config.to_string()), "layers": layers });
        let mut entry = self.blob(manifest.to_string());
        entry["mediaType"] = "application/vnd.oci.image.manifest.v1+json".into();
        entry["annotations"] = json!({ "org.opencontainers.image.ref.name": "one" });
        let other = json!({ "digest": digest(b""), "platform": { "os": "linux", "architecture": "arm64" } });
        let variant = json!({ "os": "linux", "architecture": "amd64", "variant": "v4" });
        let variant = json!({ "digest": digest(b""), "platform": variant, "annotations": entry["annotations"] });
        self.write(
            "layout/index.json",
            json!({ "schemaVersion": 2, "manifests": [other, entry, variant] }).to_string(),
        );
        self.write("layout/oci-layout", r#"{"imageLayoutVersion":"1.0.0"}"#);
        manifest
    }

    /// Writes `s.toml`, whose client has this image and further keys.
    fn scenario(&self, image: &str, keys: &str) -> &Project {
        let start = "[[workload]]\nname = 'program'\nphase = 'final'\n[system]\nname = 'programs'\n";
        self.write(
            "s.toml",
            format!("{start}[system.roles.client]\nhistory.model = 'none'\nimage = '{image}'\n{keys}"),
        );
        self
    }

    #[track_caller]
    fn prints(&self, text: &str) {
        assert_has(&self.dst("replay s.toml 1 --kind log").expect(0).out, &[text]);
    }

    #[track_caller]
    pub(super) fn error(&self, line: &str) -> String {
        let error = self.dst(line).expect(2).err.join("\n");
        assert_eq!(error.lines().filter(|line| line.starts_with("error")).count(), 1, "{error}");
        Vec::from_iter(error.split_whitespace()).join(" ")
    }
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::none());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn shell(line: &str) -> Value {
    json!({ "Cmd": ["sh", "-c", line], "Entrypoint": null })
}

#[test]
fn layers_add_replace_and_remove_files() {
    let lower = layer(&[("d/a/old", ""), ("d/b/gone/x", ""), ("d/b/kept", "1"), ("d/c/x", ""), ("link", "->d/b")]);
    let upper = layer(&[
        ("./d/a/new", ""),
        ("./d/a/.wh..wh..opq", ""),
        ("d/b/.wh.gone", ""),
        ("d/c", "=>d/b/kept"),
        ("link/kept", "2"),
    ]);
    let project = Project::new();
    project.image(shell("echo d/*/* $(cat d/c d/b/kept) $(stat -c '%u:%g %a %Y' d/c)"), &[lower, upper]);
    project.scenario("./layout", "").prints("d/a/new d/b/kept 12 70:71 750 1234");
}

#[test]
fn a_layer_may_end_with_the_last_byte_of_a_file() {
    let project = Project::new();
    let unpadded = layer(&[("a", "runs")])[..512 + "runs".len()].to_vec();
    project.image(shell("echo it $(cat a)"), &[unpadded]);
    project.scenario("./layout", "").prints("it runs");
}

#[test]
fn all_paths_of_a_layer_are_resolved_within_the_image() {
    let project = Project::new();
    project.write("outside/kept", "");
    let outside = project.path("outside").display().to_string();
    let first = layer(&[("link", &format!("->{outside}")), ("link/a", "1"), ("../b", "2")]);
    project.image(shell(&format!("echo got $(cat {outside}/a /b)")), &[first, layer(&[("link/.wh.kept", "")])]);
    project.scenario("./layout", "").prints("got 12");
    project.shell("test $(ls outside) = kept");

    project.image(shell(""), &[layer(&[("a", &format!("=>{outside}/kept"))])]);
    assert_has(&project.error("replay s.toml 1"), &["which the image lacks"]);
}

#[test]
fn the_keys_of_a_role_replace_the_configuration_of_its_image() {
    let project = Project::new();
    let script = "#!/bin/sh\n: >/tmp/own; echo $0 $* $A $PWD $(stat -c %u /tmp/own) $HOSTNAME";
    let files = [("opt/script", script), ("opt/start", "->script"), ("etc/passwd", "app:x:70:71::/:/bin/sh\n")];
    let env = ["PATH=/opt:/bin", "A=a"];
    let config = json!({ "Entrypoint": ["start", "e"], "Cmd": ["c"], "Env": env, "WorkingDir": "/opt", "User": "app" });
    project.image(config, &[layer(&files)]);
    project.scenario("./layout", "").prints("/opt/start e c a /opt 70 client-0");
    let keys = "args = ['x']\nenv.A = 'b'\nworking_dir = '/new/dir'\nuser = '0'";
    project.scenario("./layout", keys).prints("/opt/start e x b /new/dir 0");
    project.scenario("./layout", "command = './script'").prints("script a /opt 70");
}

#[test]
fn the_files_of_the_host_hide_those_of_the_image_except_in_a_volume() {
    let project = Project::new();
    let script = "#!/bin/sh -e\n: >/app/new; : >/var/data/new; : >>$0; echo /app/* /app/modules/* /var/*/*";
    project.write("src/start", script);
    project.image(json!({ "Cmd": ["/app/start"], "User": "70" }), &[layer(&[("app/old", ""), ("app/modules/m", "")])]);
    let keys = "files = { '/app' = { host = 'src', writable = true }, '/app/modules' = {}, '/var/data' = {} }";
    project.scenario("./layout", keys).prints("/app/modules /app/new /app/start /app/modules/m /var/data/new");
    assert!(!project.path("src/new").exists());
}

#[test]
fn an_image_can_be_a_tag_an_archive_or_a_directory() {
    let project = Project::new();
    project.image(shell("echo it runs"), &[]);
    project.write("base.tar", &*BASE);
    project.shell("tar cf oci.tar -C layout .; mkdir root; tar xf base.tar -C root");
    project.scenario("./oci.tar:one", "").prints("it runs");
    project.scenario("./root", "args = ['sh', '-c', 'echo /bin/*']").prints("/bin/cat /bin/sh /bin/stat");
    assert_has(&project.scenario("./root", "").error("replay s.toml 1"), &["no entry point and no command"]);
    assert_has(&project.scenario("./layout:two", "").error("replay s.toml 1"), &["found 0", "one of the tags"]);
}

#[test]
#[ignore = "needs Skopeo: .ci/run programs_images"]
fn the_archives_that_skopeo_writes_can_be_run() {
    for format in ["docker-archive", "oci-archive"] {
        let project = Project::new();
        project.image(shell("echo it $(cat a)"), &[layer(&[("a", "runs")])]);
        project.shell(&format!("skopeo --insecure-policy copy --quiet oci:layout:one {format}:saved.tar"));
        project.scenario("./saved.tar", "").prints("it runs");
    }
}

#[test]
fn a_reference_is_saved_again_only_after_a_rebuild() {
    let project = Project::new();
    let docker = "#!/bin/sh\ncase $1 in image) cat id;; save) echo $4 >>saved; tar cf $3 -C layout .;; *) false; esac";
    project.shell(&format!("mkdir bin; echo '{docker}' >bin/docker; chmod +x bin/docker"));
    project.shell("ln -s /bin/false bin/podman; ln -s /bin/false bin/skopeo");
    assert_has(&project.scenario("app:1", "").error("sweep s.toml"), &["cannot use the image `app:1`", "podman:"]);
    for id in ["old", "old", "new"] {
        project.write("id", id);
        project.image(shell(&format!("echo build {id}")), &[]);
        project.prints(&format!("build {id}"));
    }
    assert_eq!(fs::read_to_string(project.path("saved")).unwrap(), "old\nnew\n");
}

#[test]
fn a_missing_or_damaged_image_is_one_error_and_leaves_nothing_in_the_cache() {
    let project = Project::new();
    assert_has(&project.scenario("./layout", "").error("sweep s.toml"), &["cannot use the image `./layout`"]);
    let manifest = project.image(shell(""), &[layer(&[("a", "1")])]);
    let other = gzip(&layer(&[("a", "2")]));
    for (part, contents) in [("/layers/1", &other[..]), ("/layers/1", &other[..99]), ("/config", b"{}")] {
        let path = blob_path(manifest.pointer(part).unwrap()["digest"].as_str().unwrap());
        project.write(&path, contents);
        assert_has(&project.error("sweep s.toml"), &[&path["layout/".len()..], "is damaged"]);
        assert_eq!(fs::read_dir(project.path("cache/seedbed/images")).unwrap().count(), 0);
    }
}

#[test]
fn a_server_whose_image_lacks_its_command_is_an_error_and_not_a_bug() {
    let project = Project::new();
    project.image(shell("echo"), &[]);
    project.scenario("./layout", "[system.roles.server]\nimage = './layout'\ncommand = 'absent'");
    assert_has(&project.error("replay s.toml 1"), &["has no command `absent`"]);
}

#[test]
fn a_failure_names_its_image_and_replays_without_it_or_with_another_cache() {
    let [project, other] = [Project::new(), Project::new()];
    let [manifest, _] = [&project, &other].map(|project| {
        project.scenario("./layout", "").image(shell("stat / /a; cat /proc/self/maps; exit 3"), &[layer(&[("a", "/")])])
    });
    let summary = project.dst("sweep s.toml --seeds 1 --json --bundles out").expect(1).summary();
    let bundle = summary["failures"][0]["bundle"].as_str().unwrap();
    assert_eq!(summary["images"]["./layout"], manifest["config"]["digest"]);

    project.shell("rm -r cache layout");
    let world =
        |project: &Project, run| project.dst(&format!("replay {run} --json")).expect(1).json()[0]["world"].take();
    assert_eq!(world(&project, format!("{bundle}/frozen.toml")), world(&other, "s.toml 0".to_owned()));

    other.write("frozen.toml", fs::read(project.path(bundle).join("frozen.toml")).unwrap());
    other.image(shell("exit 3"), &[]);
    other.dst("replay frozen.toml").expect(1).says("`image ./layout` was sha256:");
}

#[test]
fn a_damaged_image_in_the_cache_is_unpacked_again() {
    let project = Project::new();
    project.image(shell("echo it $(cat a)"), &[layer(&[("a", "runs")])]);
    project.scenario("./layout", "").prints("it runs");
    for damage in ["rm -f a; printf ruin >a", "rm -f a"] {
        project.shell(&format!("cd cache/seedbed/images/*/rootfs; {damage}"));
        project.prints("it runs");
    }
}
