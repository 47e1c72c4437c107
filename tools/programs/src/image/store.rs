//! Reads an OCI layout, a tar archive of one, or an archive of `docker save`.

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
    /// For an archive, the offset and the length of each file.
    members: Option<BTreeMap<PathBuf, (u64, u64)>>,
}

/// The files of one image in a store, in the form of Docker's `manifest.json`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Parts {
    pub config: String,
    pub layers: Vec<String>,
    repo_tags: Option<Vec<String>>,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected an index or a manifest")]
enum Document {
    Index { manifests: Vec<Descriptor> },
    Manifest { config: Descriptor, layers: Vec<Descriptor> },
}

#[derive(Deserialize)]
struct Descriptor {
    digest: String,
    platform: Option<Platform>,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
}

impl Descriptor {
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
        let members = (!path.is_dir()).then(|| members(file)).transpose();
        let members =
            members.map_err(|_| Error::other("expected a directory or an intact, uncompressed tar archive"))?;
        Ok(Store { path: path.to_owned(), members })
    }

    pub(super) fn is_layout(&self) -> bool {
        self.file("oci-layout").is_ok()
    }

    /// Finds the only image for this platform, or the one with a tag.
    pub(super) fn find(&self, mut tag: Option<&str>) -> io::Result<Parts> {
        if self.members.is_some() && self.file("manifest.json").is_ok() {
            let mut images: Vec<Parts> = self.json("manifest.json")?;
            let tags = Vec::from_iter(images.iter().flat_map(|image| image.repo_tags.clone()).flatten());
            images.retain(|image| tag.is_none_or(|tag| image.repo_tags.iter().flatten().any(|known| known == tag)));
            return only(images, &tags);
        }
        let mut name = "index.json".to_owned();
        if self.file(&name).is_err() {
            let remedy = "a plain root file system must be a directory";
            return Err(Error::other(format!("expected an OCI layout or an archive of `docker save`; {remedy}")));
        }
        loop {
            match self.json(&name)? {
                Document::Index { mut manifests } => {
                    manifests.retain(|it| it.platform.as_ref().is_none_or(Platform::is_supported));
                    // Only the outermost index has tags.
                    let tags = Vec::from_iter(manifests.iter().filter_map(|it| it.annotations.get(TAG).cloned()));
                    if let Some(tag) = tag.take() {
                        manifests.retain(|it| it.annotations.get(TAG).is_some_and(|known| known == tag));
                    }
                    // Of the variants of an image, the lowest needs the fewest features of the processor.
                    let variant = |it: &Descriptor| it.platform.as_ref().and_then(|platform| platform.variant.clone());
                    sort::by_key(&mut manifests, |it| (it.annotations.get(TAG).cloned(), variant(it)));
                    manifests.dedup_by(|it, lower| {
                        variant(it) > variant(lower) && it.annotations.get(TAG) == lower.annotations.get(TAG)
                    });
                    name = only(manifests, &tags)?.file()?;
                }
                Document::Manifest { config, layers } => {
                    let layers = layers.iter().map(Descriptor::file).collect::<io::Result<_>>()?;
                    return Ok(Parts { config: config.file()?, layers, repo_tags: None });
                }
            }
        }
    }

    fn file(&self, name: &str) -> io::Result<impl BufRead + use<>> {
        let unreadable = |error: Error| Error::other(format!("cannot read `{name}`: {error}"));
        let Some(members) = &self.members else {
            return Ok(BufReader::new(File::open(self.path.join(name)).map_err(unreadable)?.take(u64::MAX)));
        };
        let &(offset, len) = members.get(Path::new(name)).ok_or_else(|| unreadable(io::ErrorKind::NotFound.into()))?;
        let mut archive = File::open(&self.path)?;
        archive.seek(SeekFrom::Start(offset))?;
        Ok(BufReader::new(archive.take(len)))
    }

    /// Reads a whole file, and verifies it if it is named after its digest.
    pub(super) fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.file(name)?.read_to_end(&mut bytes)?;
        let expected = Path::new(name).file_stem().and_then(|stem| stem.to_str()).filter(|stem| is_sha256(stem));
        let found = sha256(&bytes);
        if expected.is_some_and(|expected| expected != found) {
            return Err(Error::other(format!("`{name}` is damaged: it has the digest sha256:{found}")));
        }
        Ok(bytes)
    }

    fn json<T: DeserializeOwned>(&self, name: &str) -> io::Result<T> {
        serde_json::from_slice(&self.read(name)?).map_err(|error| Error::other(format!("`{name}` is invalid: {error}")))
    }

    /// Decompresses a layer into a temporary file in `directory`, and returns that file if it has the expected digest.
    pub(super) fn layer(&self, name: &str, expected: &str, directory: &Path) -> io::Result<File> {
        let mut stored = self.file(name)?;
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

fn members(archive: File) -> io::Result<BTreeMap<PathBuf, (u64, u64)>> {
    let mut members = BTreeMap::new();
    let mut links = Vec::new();
    for entry in tar::Archive::new(archive).entries_with_seek()? {
        let entry = entry?;
        let from_top = |path: &Path| PathBuf::from_iter(path.iter().skip_while(|name| *name == "." || *name == ".."));
        match entry.link_name()? {
            // Docker stores a repeated layer as a link to `../ID/layer.tar`.
            Some(target) => links.push((from_top(&entry.path()?), from_top(&target))),
            None => _ = members.insert(from_top(&entry.path()?), (entry.raw_file_position(), entry.size())),
        }
    }
    for (link, target) in links {
        members.extend(members.get(&target).map(|&place| (link, place)));
    }
    Ok(members)
}

fn only<T>(mut images: Vec<T>, tags: &[String]) -> io::Result<T> {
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
