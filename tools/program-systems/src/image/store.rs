//! Reads a *store* of images: an OCI layout, a tar archive of one, or an archive of `docker save`.
//!
//! In a layout, `index.json` leads to the *manifest* of an image, possibly through further indexes. The manifest names
//! the image's configuration and layers, each of which is a file `blobs/sha256/HASH`. Docker's archive lists these
//! files directly, in `manifest.json`.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Error, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use check::sort;
use flate2::bufread::MultiGzDecoder;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};

use super::config::Platform;

const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b];
const ZSTD_MAGIC: &[u8] = &[0x28, 0xb5, 0x2f, 0xfd];
const TAR_BLOCK: u64 = 512;

/// The annotation that holds the tag of an image in a layout.
const TAG: &str = "org.opencontainers.image.ref.name";

pub(super) struct Store {
    path: PathBuf,
    format: Format,
}

enum Format {
    Directory,
    /// A tar archive, with the position of each of its files.
    Archive(BTreeMap<PathBuf, Extent>),
}

/// A range of bytes in an archive.
#[derive(Clone, Copy)]
struct Extent {
    offset: u64,
    len: u64,
}

/// The files of one image in a store, in the form of Docker's `manifest.json`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Parts {
    pub config: String,
    pub layers: Vec<String>,
    repo_tags: Option<Vec<String>>,
}

/// A JSON file of a layout.
#[derive(Deserialize)]
#[serde(untagged, expecting = "expected an index or a manifest")]
enum Document {
    Index { manifests: Vec<Descriptor> },
    Manifest { config: Descriptor, layers: Vec<Descriptor> },
}

/// A reference to another file of a layout.
#[derive(Deserialize)]
struct Descriptor {
    digest: String,
    platform: Option<Platform>,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
}

impl Descriptor {
    fn tag(&self) -> Option<String> {
        self.annotations.get(TAG).cloned()
    }

    fn variant(&self) -> Option<String> {
        self.platform.as_ref()?.variant.clone()
    }

    /// The name of the file in the layout.
    fn file(&self) -> io::Result<String> {
        match self.digest.strip_prefix("sha256:").filter(|hash| is_sha256(hash)) {
            Some(hash) => Ok(format!("blobs/sha256/{hash}")),
            None => Err(Error::other(format!("expected a SHA-256 digest, found {:?}", self.digest))),
        }
    }
}

impl Store {
    pub(super) fn open(path: &Path) -> io::Result<Store> {
        let file = File::open(path)?;
        if path.is_dir() {
            return Ok(Store { path: path.to_owned(), format: Format::Directory });
        }
        let members = list_members(file)
            .map_err(|_| Error::other("expected a directory or an intact, uncompressed tar archive"))?;
        Ok(Store { path: path.to_owned(), format: Format::Archive(members) })
    }

    pub(super) fn is_layout(&self) -> bool {
        self.open_file("oci-layout").is_ok()
    }

    /// Finds the only image for this platform, or the one with a tag.
    pub(super) fn find(&self, tag: Option<&str>) -> io::Result<Parts> {
        if matches!(self.format, Format::Archive(_)) && self.open_file("manifest.json").is_ok() {
            return self.find_in_docker_archive(tag);
        }
        if self.open_file("index.json").is_ok() {
            return self.find_in_layout("index.json", tag);
        }
        let remedy = "a plain root file system must be a directory";
        Err(Error::other(format!("expected an OCI layout or an archive of `docker save`; {remedy}")))
    }

    fn find_in_docker_archive(&self, tag: Option<&str>) -> io::Result<Parts> {
        let mut images: Vec<Parts> = self.read_json("manifest.json")?;
        let tags: Vec<String> = images.iter().flat_map(|image| image.repo_tags.clone().unwrap_or_default()).collect();
        if let Some(tag) = tag {
            images.retain(|image| image.repo_tags.iter().flatten().any(|known| known == tag));
        }
        single_image(images, &tags)
    }

    /// Follows the indexes from the file `name` down to a manifest.
    fn find_in_layout(&self, name: &str, tag: Option<&str>) -> io::Result<Parts> {
        match self.read_json(name)? {
            Document::Index { manifests } => {
                let next = select_manifest(manifests, tag)?.file()?;
                // Only the outermost index has tags.
                self.find_in_layout(&next, None)
            }
            Document::Manifest { config, layers } => {
                let layers = layers.iter().map(Descriptor::file).collect::<io::Result<_>>()?;
                Ok(Parts { config: config.file()?, layers, repo_tags: None })
            }
        }
    }

    fn open_file(&self, name: &str) -> io::Result<impl BufRead + use<>> {
        let unreadable = |error: Error| Error::other(format!("cannot read `{name}`: {error}"));
        match &self.format {
            Format::Directory => {
                let file = File::open(self.path.join(name)).map_err(unreadable)?;
                // The limit only gives both branches the same type.
                Ok(BufReader::new(file.take(u64::MAX)))
            }
            Format::Archive(members) => {
                let extent = members.get(Path::new(name)).ok_or_else(|| unreadable(io::ErrorKind::NotFound.into()))?;
                let mut archive = File::open(&self.path)?;
                archive.seek(SeekFrom::Start(extent.offset))?;
                Ok(BufReader::new(archive.take(extent.len)))
            }
        }
    }

    /// Reads a whole file, and verifies it if it is named after its digest.
    pub(super) fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.open_file(name)?.read_to_end(&mut bytes)?;

        let expected = Path::new(name).file_stem().and_then(|stem| stem.to_str()).filter(|stem| is_sha256(stem));
        let found = sha256(&bytes);
        if expected.is_some_and(|expected| expected != found) {
            return Err(Error::other(format!("`{name}` is damaged: it has the digest sha256:{found}")));
        }
        Ok(bytes)
    }

    fn read_json<T: DeserializeOwned>(&self, name: &str) -> io::Result<T> {
        serde_json::from_slice(&self.read(name)?).map_err(|error| Error::other(format!("`{name}` is invalid: {error}")))
    }

    /// Decompresses a layer into a temporary file in `directory`, and returns that file if it has the expected digest.
    pub(super) fn layer(&self, name: &str, expected: &str, directory: &Path) -> io::Result<File> {
        let mut stored = self.open_file(name)?;
        let mut layer = tempfile::tempfile_in(directory)?;

        let copied = match stored.fill_buf()? {
            start if start.starts_with(GZIP_MAGIC) => io::copy(&mut MultiGzDecoder::new(stored), &mut layer),
            start if start.starts_with(ZSTD_MAGIC) => {
                let remedy = "convert the image with `skopeo copy --dest-compress-format gzip`";
                return Err(Error::other(format!(
                    "expected gzip or no compression, found zstd in the layer `{name}`; {remedy}"
                )));
            }
            _ => io::copy(&mut stored, &mut layer),
        };
        let damaged = |why: String| Error::other(format!("the layer `{name}` is damaged: {why}"));
        // An error that does not come from the operating system comes from the decoder.
        copied.map_err(|error| if error.raw_os_error().is_some() { error } else { damaged(error.to_string()) })?;

        let mut hasher = Sha256::new();
        layer.rewind()?;
        io::copy(&mut layer, &mut hasher)?;
        let found = format!("sha256:{:x}", hasher.finalize());
        if found != expected {
            return Err(damaged(format!("expected contents with the digest {expected}, found {found}")));
        }

        // `umoci insert` does not pad the last file to a whole block.
        layer.set_len(layer.metadata()?.len().next_multiple_of(TAR_BLOCK))?;
        layer.rewind()?;
        Ok(layer)
    }
}

/// Finds the position of each file in a tar archive.
fn list_members(archive: File) -> io::Result<BTreeMap<PathBuf, Extent>> {
    let mut members = BTreeMap::new();
    let mut links = Vec::new();
    for entry in tar::Archive::new(archive).entries_with_seek()? {
        let entry = entry?;
        let path = without_leading_dots(&entry.path()?);
        if let Some(target) = entry.link_name()? {
            // Docker stores a repeated layer as a link to `../ID/layer.tar`.
            links.push((path, without_leading_dots(&target)));
        } else {
            members.insert(path, Extent { offset: entry.raw_file_position(), len: entry.size() });
        }
    }

    for (link, target) in links {
        if let Some(&extent) = members.get(&target) {
            members.insert(link, extent);
        }
    }
    Ok(members)
}

fn without_leading_dots(path: &Path) -> PathBuf {
    path.iter().skip_while(|name| *name == "." || *name == "..").collect()
}

/// Selects the entry of an index that is for this platform, and that has the tag if one is given.
fn select_manifest(mut manifests: Vec<Descriptor>, tag: Option<&str>) -> io::Result<Descriptor> {
    manifests.retain(|manifest| manifest.platform.as_ref().is_none_or(Platform::is_supported));
    let tags: Vec<String> = manifests.iter().filter_map(Descriptor::tag).collect();
    if tag.is_some() {
        manifests.retain(|manifest| manifest.tag().as_deref() == tag);
    }

    // An image may exist for several variants of amd64, such as `v2` and `v3`. Only the lowest is kept for each tag,
    // because it needs the fewest features of the processor. Entries with equal variants stay, and are ambiguous.
    sort::by_key(&mut manifests, |manifest| (manifest.tag(), manifest.variant()));
    manifests.dedup_by(|next, kept| next.tag() == kept.tag() && next.variant() > kept.variant());
    single_image(manifests, &tags)
}

/// Returns the single remaining image. If there is none or several, the error suggests `tags`.
fn single_image<T>(mut images: Vec<T>, tags: &[String]) -> io::Result<T> {
    if images.len() == 1 {
        return Ok(images.remove(0));
    }
    let remedy = match tags {
        [] => "save a single image for that platform".to_owned(),
        _ => format!("select it as PATH:TAG, with one of the tags {}", tags.join(", ")),
    };
    Err(Error::other(format!("expected one image for linux/amd64, found {}: {remedy}", images.len())))
}

/// The SHA-256 hash in hexadecimal.
pub(super) fn sha256(bytes: impl AsRef<[u8]>) -> String {
    format!("{:x}", Sha256::digest(bytes))
}

fn is_sha256(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}
