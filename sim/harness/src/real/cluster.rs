//! The cluster file, which gives a cluster its name, its settings and its addresses.

use std::collections::BTreeMap;
use std::fs;
use std::hash::{BuildHasher, RandomState};
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use seedbed_core::base::{Diagnostic, NodeId, text_file};
use seedbed_core::real::Member;
use serde::Deserialize;

use super::directory::Directory;
use super::record::Identity;
use super::settings::{self, Settings};
use super::{Error, Manifest, System, format};
use crate::document::{ErrorKind, ReadError};
use crate::topology::{MAX_NODES, Topology};

const FORMAT: u32 = 1;
const FIRST_PORT: u16 = 7100;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ClusterFile {
    #[serde(rename = "format")]
    _format: Option<u32>,
    name: String,
    first_port: Option<u16>,
    #[serde(default)]
    system: toml::Table,
    #[serde(default)]
    addresses: BTreeMap<String, String>,
}

/// The text of the file for a new cluster. `settings` is its `[system]` table.
pub(super) fn new_file(system: &str, settings: &str) -> String {
    let random = RandomState::new().hash_one(system) as u32;
    format!(
        "format = {FORMAT}\n\
         # A node refuses the peers and the data directories of a cluster with another name or other settings.\n\
         name = \"{system}-{random:08x}\"\n\
         # The servers listen on 127.0.0.1, at consecutive ports.\n\
         first_port = {FIRST_PORT}\n\n\
         # To spread the cluster over several machines, list the servers here. There is no TLS or authentication, so\n\
         # whoever can connect to a server can read and change all data.\n\
         [addresses]\n\
         # NODE = \"HOST:PORT\"\n\n\
         {settings}"
    )
}

/// A valid cluster file.
pub(super) struct Cluster<P> {
    pub path: PathBuf,
    pub params: Rc<P>,
    pub members: Vec<Member>,
    /// A hash of everything that must never change: the cluster's name, its system and its settings. The settings
    /// determine the nodes' ids, who may vote, and the layout of the data.
    pub fingerprint: u64,
    name: String,
    system: String,
    settings: Rc<Settings>,
    can_replace: bool,
}

/// What an executable adds to the contents of its cluster files.
#[derive(Clone, Copy)]
pub(super) struct Defaults {
    /// A `[system]` table with the settings that apply unless a file has others.
    pub settings: &'static str,
    /// Whether the executable has the command `replace`.
    pub can_replace: bool,
}

impl<P> Cluster<P> {
    pub(super) fn read_text(path: &Path) -> Result<String, Error> {
        fs::read(path).and_then(|bytes| Ok(text_file::decode(&bytes)?)).map_err(|error| {
            let help = "create a cluster with the command `init`, or name another file with --cluster";
            Error::bad_input(format!("cannot read the cluster file `{}`: {error}", path.display()), help)
        })
    }

    /// Parses the text of a cluster file.
    pub(super) fn parse<S>(system: &S, path: &Path, text: &str, defaults: Defaults) -> Result<Cluster<P>, Error>
    where
        S: System<Params = P>,
        P: serde::Serialize + serde::de::DeserializeOwned + schemars::JsonSchema + 'static,
    {
        let invalid = |problem: String, help: &str| Error::bad_input(format!("{}: {problem}", path.display()), help);
        let malformed = |error: toml::de::Error| {
            let help = "a cluster file has `name`, and may have `format`, `first_port`, [addresses] and [system]";
            invalid(error.to_string().trim_end().to_owned(), help)
        };
        format::take(&mut text.parse().map_err(malformed)?, path, FORMAT)?;
        let file: ClusterFile = toml::from_str(text).map_err(malformed)?;

        let manifest = Manifest::<S>::new();
        let mut tables: BTreeMap<String, toml::Table> = toml::from_str(defaults.settings).expect("valid settings");
        let default_settings = tables.remove("system").unwrap_or_default();
        let invalid_settings = |error: ReadError| invalid(format!("in [system], {error}"), &help_for(&error));
        let (params, settings) = Settings::read(default_settings, file.system.clone()).map_err(invalid_settings)?;
        let mut topology = Topology::default();
        system.build(&params, &mut topology);
        if topology.asked > MAX_NODES {
            topology.refuse(Diagnostic::error(format!("expected at most {MAX_NODES} nodes, found {}", topology.asked)));
        }
        if let Some(problem) = topology.refused {
            return Err(invalid_settings(problem.into()));
        }

        let members = assign_addresses(topology, manifest.client_role.as_deref(), &file)
            .map_err(|problem| invalid(problem, "give each server its own address, such as \"10.0.0.1:7100\""))?;
        Ok(Cluster {
            path: path.to_owned(),
            params: Rc::new(params),
            members,
            fingerprint: settings::fingerprint(&file.name, &manifest.name, &settings.effective),
            name: file.name,
            system: manifest.name,
            settings: Rc::new(settings),
            can_replace: defaults.can_replace,
        })
    }

    fn nodes(&self, is_wanted: impl Fn(&Member) -> bool) -> Vec<NodeId> {
        (0..).zip(&self.members).filter(|(_, member)| is_wanted(member)).map(|(id, _)| NodeId::new(id)).collect()
    }

    pub(super) fn servers(&self) -> Vec<NodeId> {
        self.nodes(|member| member.address.is_some())
    }

    pub(super) fn clients(&self) -> Vec<NodeId> {
        self.nodes(|member| member.address.is_none())
    }

    pub(super) fn name_of(&self, node: NodeId) -> &str {
        &self.members[node.index()].spec.name
    }

    /// Finds the node that the user has named among the `candidates`.
    pub(super) fn find(&self, name: &str, candidates: &[NodeId]) -> Result<NodeId, Error> {
        candidates.iter().copied().find(|node| self.name_of(*node) == name).ok_or_else(|| {
            let names = Vec::from_iter(candidates.iter().map(|node| self.name_of(*node)));
            let problem = format!("expected the name of a node in `{}`, found `{name}`", self.path.display());
            Error::bad_input(problem, format!("use one of {}", names.join(", ")))
        })
    }

    /// Binds the address of a server.
    pub(super) fn listen(&self, server: NodeId) -> Result<TcpListener, Error> {
        let address = self.members[server.index()].address.as_deref().expect("a server has an address");
        TcpListener::bind(address).map_err(|error| {
            let problem = format!("{} cannot listen on {address}: {error}", self.name_of(server));
            let help = format!(
                "change `first_port` or [addresses] in `{}`, or use `node` on each machine",
                self.path.display()
            );
            Error::bad_input(problem, help)
        })
    }

    /// The data directory of a node: `kv.data/server-0` beside `kv.toml`.
    pub(super) fn directory(&self, node: NodeId) -> Directory {
        let name = self.name_of(node);
        let identity = Identity {
            cluster: self.name.clone(),
            system: self.system.clone(),
            node: name.to_owned(),
            is_client: self.members[node.index()].address.is_none(),
            settings: self.settings.clone(),
        };
        Directory::new(self.path.with_extension("data").join(name), identity, self.can_replace)
    }
}

fn help_for(error: &ReadError) -> String {
    match &*error.kind {
        ErrorKind::UnknownKey { known, .. } | ErrorKind::UnknownVariant { known, .. } => {
            format!("use one of {}", known.join(", "))
        }
        ErrorKind::Custom(Diagnostic { help: Some(help), .. }) => help.clone(),
        _ => "change the value, or remove it to get the default".to_owned(),
    }
}

/// Gives each server the address that the file lists, or else a port on loopback.
fn assign_addresses(topology: Topology, client_role: Option<&str>, file: &ClusterFile) -> Result<Vec<Member>, String> {
    let mut listed = file.addresses.clone();
    let mut ports = file.first_port.unwrap_or(FIRST_PORT)..=u16::MAX;
    let mut members: Vec<Member> = Vec::new();
    for spec in topology.nodes {
        if Some(spec.role.as_str()) == client_role {
            members.push(Member { spec, address: None });
            continue;
        }
        let port = ports.next().ok_or("expected a `first_port` that leaves a port for each server")?;
        let address = listed.remove(&spec.name).unwrap_or_else(|| format!("127.0.0.1:{port}"));
        if !is_address(&address) {
            return Err(format!("expected HOST:PORT as the address of {}, found `{address}`", spec.name));
        }
        if let Some(other) = members.iter().find(|other| other.address.as_ref() == Some(&address)) {
            return Err(format!("{} and {} have the same address, {address}", other.spec.name, spec.name));
        }
        members.push(Member { spec, address: Some(address) });
    }
    match listed.into_keys().next() {
        Some(unknown) => Err(format!("expected the name of a server in [addresses], found `{unknown}`")),
        None => Ok(members),
    }
}

fn is_address(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    let is_host = text.parse::<SocketAddr>().is_ok() || !host.is_empty() && !host.contains([':', '/', ' ']);
    is_host && port.parse::<u16>().is_ok_and(|port| port != 0)
}
