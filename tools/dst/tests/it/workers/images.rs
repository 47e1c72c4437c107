//! Tests of container images: their layers, their configuration, their sources, and their errors.
//!
//! Each test writes a small image to the directory `layout`, in the OCI image layout, and runs it as the only client.

use std::fs;
use std::io::Write;
use std::sync::LazyLock;

use e2e::{Exit, Project, assert_has};
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tar::EntryType;

use self::Entry::{Directory, File, HardLink, Symlink};
use super::misbehaving;

/// A layer with a few of the host's commands and their libraries.
static BASE: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let script = r#"
        for command in sh cat stat; do
            path=$(command -v $command)
            install -D "$path" bin/$command
            for library in $(ldd "$path" | grep -o '/[^ ]*'); do
                install -D "$library" ".$library"
            done
        done
        tar cf base.tar *
    "#;
    let root = misbehaving();
    root.shell(script);
    fs::read(root.path("base.tar")).unwrap()
});

/// An entry of a layer, with its contents or its target.
#[derive(Clone, Copy)]
enum Entry<'a> {
    File(&'a str),
    Symlink(&'a str),
    HardLink(&'a str),
    Directory,
}

/// A tar archive whose entries all have the owner 70:71, the mode 750 and the time 1234.
fn layer(entries: &[(&str, Entry)]) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for &(path, entry) in entries {
        let kind = match entry {
            File(_) => EntryType::Regular,
            Symlink(_) => EntryType::Symlink,
            HardLink(_) => EntryType::Link,
            Directory => EntryType::Directory,
        };
        let contents = if let File(contents) = entry { contents } else { "" };
        let target = if let Symlink(target) | HardLink(target) = entry { target } else { "" };

        // The path is copied directly, because `set_path` refuses `..`.
        let mut header = tar::Header::new_gnu();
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

/// A project with its own cache, and its own directory `bin` at the start of `PATH`.
pub(super) fn isolated_project() -> Project {
    let project = misbehaving();
    let path = format!("{}:{}", project.path("bin").display(), std::env::var("PATH").unwrap());
    let cache = project.path("cache");
    // With an empty `DST_STORE`, the store is in the cache too.
    project.with_env("PATH", path).with_env("XDG_CACHE_HOME", cache).with_env("DST_STORE", "")
}

/// Writes a configuration or a compressed layer to the layout, and returns its descriptor.
fn write_blob(project: &Project, bytes: impl AsRef<[u8]>) -> Value {
    let digest = digest(bytes.as_ref());
    project.write(blob_path(&digest), &bytes);

    // Only JSON begins with a brace. For a manifest, the caller corrects the type.
    let kind = if bytes.as_ref().starts_with(b"{") { "config.v1+json" } else { "layer.v1.tar+gzip" };
    let media_type = format!("application/vnd.oci.image.{kind}");
    json!({ "digest": digest, "size": bytes.as_ref().len(), "mediaType": media_type })
}

/// Writes `layout` with one image of [`BASE`] and further layers, and returns its manifest.
pub(super) fn write_image(project: &Project, config: Value, layers: &[Vec<u8>]) -> Value {
    let mut diff_ids = Vec::new();
    let mut descriptors = Vec::new();
    for layer in [&*BASE].into_iter().chain(layers) {
        diff_ids.push(digest(layer));
        descriptors.push(write_blob(project, gzip(layer)));
    }

    let rootfs = json!({ "type": "layers", "diff_ids": diff_ids });
    let config = json!({ "os": "linux", "architecture": "amd64", "config": config, "rootfs": rootfs });
    let config = write_blob(project, config.to_string());
    let manifest = json!({ "schemaVersion": 2, "config": config, "layers": descriptors });

    let mut entry = write_blob(project, manifest.to_string());
    entry["mediaType"] = "application/vnd.oci.image.manifest.v1+json".into();
    entry["annotations"] = json!({ "org.opencontainers.image.ref.name": "one" });

    // The index also lists images for two other platforms, which must not be chosen.
    let arm = json!({ "digest": digest(b""), "platform": { "os": "linux", "architecture": "arm64" } });
    let v4_platform = json!({ "os": "linux", "architecture": "amd64", "variant": "v4" });
    let v4 = json!({ "digest": digest(b""), "platform": v4_platform, "annotations": entry["annotations"] });
    let index = json!({ "schemaVersion": 2, "manifests": [arm, entry, v4] });
    project.write("layout/index.json", index.to_string());
    project.write("layout/oci-layout", r#"{"imageLayoutVersion":"1.0.0"}"#);
    manifest
}

/// Writes `s.toml`, whose client has this image and further keys.
fn write_scenario(project: &Project, image: &str, keys: &str) {
    let start = "[[workload]]\nname = 'program'\nphase = 'final'\n[system]\nname = 'programs'\n";
    project.write("s.toml", format!("{start}[system.roles.client]\nhistory.model = 'none'\nimage = '{image}'\n{keys}"));
}

/// Asserts that a run of `s.toml` passes, and that its programs print this text.
#[track_caller]
fn assert_prints(project: &Project, text: &str) {
    project.dst("replay s.toml 1 --kind log").expect(Exit::Passed).prints(text);
}

/// Asserts that a command ends with exactly one error, and returns that error on one line.
#[track_caller]
pub(super) fn only_error(project: &Project, line: &str) -> String {
    let error = project.dst(line).expect(Exit::BadInput).err;
    assert_eq!(error.lines().filter(|line| line.starts_with("error")).count(), 1, "{error}");
    Vec::from_iter(error.split_whitespace()).join(" ")
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::none());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// The configuration of an image whose command is this shell line.
fn shell_config(line: &str) -> Value {
    json!({ "Cmd": ["sh", "-c", line], "Entrypoint": null })
}

#[test]
fn layers_add_replace_and_remove_files() {
    let lower = layer(&[
        ("d/a/old", File("")),
        ("d/b/gone/x", File("")),
        ("d/b/kept", File("1")),
        ("d/c/x", File("")),
        ("link", Symlink("d/b")),
    ]);

    // The whiteout `.wh.NAME` removes NAME from the lower layers, and `.wh..wh..opq` all entries of its directory.
    let upper = layer(&[
        ("./d/a/new", File("")),
        ("./d/a/.wh..wh..opq", File("")),
        ("d/b/.wh.gone", File("")),
        ("d/c", HardLink("d/b/kept")),
        ("link/kept", File("2")),
    ]);

    let project = isolated_project();
    write_image(&project, shell_config("echo d/*/* $(cat d/c d/b/kept) $(stat -c '%u:%g %a %Y' d/c)"), &[lower, upper]);

    // Two files remain in the subdirectories. The hard link `d/c` still has the old text 1, whereas `d/b/kept` was
    // replaced by 2 through the symbolic link. The owner, the mode and the time are those of `layer`.
    write_scenario(&project, "./layout", "");
    assert_prints(&project, "d/a/new d/b/kept 12 70:71 750 1234");
}

#[test]
fn a_layer_may_end_with_the_last_byte_of_a_file() {
    let project = isolated_project();

    // A tar header has 512 bytes.
    let unpadded = layer(&[("a", File("runs"))])[..512 + "runs".len()].to_vec();
    write_image(&project, shell_config("echo it $(cat a)"), &[unpadded]);
    write_scenario(&project, "./layout", "");
    assert_prints(&project, "it runs");
}

#[test]
fn all_paths_of_a_layer_are_resolved_within_the_image() {
    let project = isolated_project();
    project.write("outside/kept", "");
    let outside = project.path("outside").display().to_string();

    // These entries try to write and to remove files outside of the image.
    let first = layer(&[("link", Symlink(&outside)), ("link/a", File("1")), ("../b", File("2"))]);
    write_image(
        &project,
        shell_config(&format!("echo got $(cat {outside}/a /b)")),
        &[first, layer(&[("link/.wh.kept", File(""))])],
    );
    write_scenario(&project, "./layout", "");
    assert_prints(&project, "got 12");
    project.shell("test $(ls outside) = kept");

    // A hard link cannot reach a file of the host either.
    write_image(&project, shell_config(""), &[layer(&[("a", HardLink(&format!("{outside}/kept")))])]);
    assert_has(&only_error(&project, "replay s.toml 1"), &["which the image lacks"]);
}

#[test]
fn the_keys_of_a_role_replace_the_configuration_of_its_image() {
    let project = isolated_project();

    // The script prints its path, its arguments, the variable `A`, its directory, its user id and its host name.
    let script = "#!/bin/sh\n: >/tmp/own; echo $0 $* $A $PWD $(stat -c %u /tmp/own) $HOSTNAME";
    let files = [
        ("opt/script", File(script)),
        ("opt/start", Symlink("script")),
        ("etc/passwd", File("app:x:70:71::/:/bin/sh\n")),
    ];
    let env = ["PATH=/opt:/bin", "A=a"];
    let config = json!({ "Entrypoint": ["start", "e"], "Cmd": ["c"], "Env": env, "WorkingDir": "/opt", "User": "app" });
    write_image(&project, config, &[layer(&files)]);

    write_scenario(&project, "./layout", "");
    assert_prints(&project, "/opt/start e c a /opt 70 client-0");
    let keys = "args = ['x']\nenv.A = 'b'\nworking_dir = '/new/dir'\nuser = '0'";
    write_scenario(&project, "./layout", keys);
    assert_prints(&project, "/opt/start e x b /new/dir 0");
    write_scenario(&project, "./layout", "command = './script'");
    assert_prints(&project, "script a /opt 70");
}

#[test]
fn the_files_of_the_host_hide_those_of_the_image_except_in_a_volume() {
    let project = isolated_project();

    // The script checks that it can write to the mount, to a volume and to itself, and then lists the files.
    let script = "#!/bin/sh -e\n: >/app/new; : >/var/data/new; : >>$0; echo /app/* /app/modules/* /var/*/*";
    project.write_executable("src/start", script);
    write_image(
        &project,
        json!({ "Cmd": ["/app/start"], "User": "70" }),
        &[layer(&[("app/old", File("")), ("app/modules/m", File(""))])],
    );

    // The mount hides `/app/old`. An entry `{}` is a volume, which keeps the files of the image, here `m`.
    let keys = "files = { '/app' = { host = 'src', writable = true }, '/app/modules' = {}, '/var/data' = {} }";
    write_scenario(&project, "./layout", keys);
    assert_prints(&project, "/app/modules /app/new /app/start /app/modules/m /var/data/new");
    assert!(!project.path("src/new").exists());
}

#[test]
fn a_writable_file_may_lie_below_a_link_of_the_image() {
    let project = isolated_project();
    let links = [("run/old", File("0")), ("var/run", Symlink("/run")), ("var/lock", Symlink("run/missing"))];
    write_image(&project, shell_config("echo done"), &[layer(&links)]);

    let server = "
        [system.roles.server]
        image = './layout'
        args = ['sh', '-ec', 'printf 2 >>/run/a; echo found $(cat /var/run/old /var/run/a /run/missing/b /var/lock/b)']
        ready = 'exit'
        files.'/var/run/a' = { text = '1', writable = true }
        files.'/var/lock/b' = { text = '3', writable = true }
    ";
    for init in ["", "init = { run = 'cat /run/a', cached = true }"] {
        write_scenario(&project, "./layout", &format!("{server}{init}"));
        assert_prints(&project, "found 01233");
    }
}

#[test]
fn an_image_can_be_a_tag_an_archive_or_a_directory() {
    let project = isolated_project();
    write_image(&project, shell_config("echo it runs"), &[]);
    project.write("base.tar", &*BASE);
    project.shell("tar cf oci.tar -C layout .; mkdir root; tar xf base.tar -C root");
    write_scenario(&project, "./oci.tar:one", "");
    assert_prints(&project, "it runs");
    write_scenario(&project, "./root", "args = ['sh', '-c', 'echo /bin/*']");
    assert_prints(&project, "/bin/cat /bin/sh /bin/stat");
    write_scenario(&project, "./root", "");
    assert_has(&only_error(&project, "replay s.toml 1"), &["no entry point and no command"]);
    write_scenario(&project, "./layout:two", "");
    assert_has(&only_error(&project, "replay s.toml 1"), &["found 0", "one of the tags"]);
}

#[test]
#[ignore = "needs Skopeo: .ci/run programs_images"]
fn the_archives_that_skopeo_writes_can_be_run() {
    for format in ["docker-archive", "oci-archive"] {
        let project = isolated_project();
        write_image(&project, shell_config("echo it $(cat a)"), &[layer(&[("a", File("runs"))])]);
        project.shell(&format!("skopeo --insecure-policy copy --quiet oci:layout:one {format}:saved.tar"));
        write_scenario(&project, "./saved.tar", "");
        assert_prints(&project, "it runs");
    }
}

#[test]
fn a_reference_is_saved_again_only_after_a_rebuild() {
    let project = isolated_project();

    // This fake Docker takes the image's id from the file `id`, and logs each id that it saves in the file `saved`.
    let docker = "#!/bin/sh\ncase $1 in image) cat id;; save) echo $4 >>saved; tar cf $3 -C layout .;; *) false; esac";
    project.write_executable("bin/docker", format!("{docker}\n"));
    project.shell("ln -s /bin/false bin/podman; ln -s /bin/false bin/skopeo");
    write_scenario(&project, "app:1", "");
    assert_has(&only_error(&project, "sweep s.toml"), &["cannot use the image `app:1`", "podman:"]);

    for id in ["old", "old", "new"] {
        project.write("id", id);
        write_image(&project, shell_config(&format!("echo build {id}")), &[]);
        assert_prints(&project, &format!("build {id}"));
    }
    assert_eq!(project.read("saved"), "old\nnew\n");
}

#[test]
fn a_missing_or_damaged_image_is_one_error_and_leaves_nothing_in_the_cache() {
    let project = isolated_project();
    write_scenario(&project, "./layout", "");
    assert_has(&only_error(&project, "sweep s.toml"), &["cannot use the image `./layout`"]);

    // Replace a layer by another, truncate it, and replace the configuration.
    let manifest = write_image(&project, shell_config(""), &[layer(&[("a", File("1"))])]);
    let other = gzip(&layer(&[("a", File("2"))]));
    for (part, contents) in [("/layers/1", &other[..]), ("/layers/1", &other[..99]), ("/config", b"{}")] {
        let path = blob_path(manifest.pointer(part).unwrap()["digest"].as_str().unwrap());
        project.write(&path, contents);
        assert_has(&only_error(&project, "sweep s.toml"), &[&path["layout/".len()..], "is damaged"]);
        assert_eq!(fs::read_dir(project.path("cache/seedbed/images")).unwrap().count(), 0);
    }
}

#[test]
fn a_server_whose_image_lacks_its_command_is_an_error_and_not_a_bug() {
    let project = isolated_project();
    write_image(&project, shell_config("echo"), &[]);
    write_scenario(&project, "./layout", "[system.roles.server]\nimage = './layout'\ncommand = 'absent'");
    assert_has(&only_error(&project, "replay s.toml 1"), &["has no command `absent`"]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_failure_names_its_image_and_replays_without_it_or_with_another_cache() {
    // This output would reveal any detail of the cache, such as a path or an inode number, that leaked into the run.
    let config = shell_config("stat / /a; cat /proc/self/maps; exit 3");
    let layers = [layer(&[("a", Directory)])];
    let project = isolated_project();
    write_scenario(&project, "./layout", "");
    let manifest = write_image(&project, config.clone(), &layers);
    let other = isolated_project();
    write_scenario(&other, "./layout", "");
    write_image(&other, config, &layers);

    let summary = project.dst("sweep s.toml --seeds 1 --json --bundles out").expect(Exit::BugFound).summary();
    let bundle = summary["failures"][0]["bundle"].as_str().unwrap();
    assert_eq!(summary["images"]["./layout"], manifest["config"]["digest"]);

    // The bundle needs no image, and its run equals that of a project with another cache.
    project.shell("rm -r cache layout");
    let world = |project: &Project, run| {
        project.dst(&format!("replay {run} --json")).expect(Exit::BugFound).json()[0]["world_digest"].take()
    };
    assert_eq!(world(&project, format!("{bundle}/frozen.toml")), world(&other, "s.toml 0".to_owned()));

    // Without the bundle, the frozen file notices that the image has changed.
    other.write("frozen.toml", fs::read(project.path(bundle).join("frozen.toml")).unwrap());
    write_image(&other, shell_config("exit 3"), &[]);
    other.dst("replay frozen.toml").expect(Exit::BugFound).says("`image ./layout` was sha256:");
}

#[test]
fn a_damaged_image_in_the_cache_is_unpacked_again() {
    let project = isolated_project();
    write_image(&project, shell_config("echo it $(cat a)"), &[layer(&[("a", File("runs"))])]);
    write_scenario(&project, "./layout", "");
    assert_prints(&project, "it runs");
    for damage in ["rm -f a; printf ruin >a", "rm -f a"] {
        project.shell(&format!("cd cache/seedbed/images/*/rootfs; {damage}"));
        assert_prints(&project, "it runs");
    }
}
