//! The part of a system's declaration that real processes need: its settings, its roles and its nodes.
//!
//! The items have the same names and signatures as in the simulator, so one `impl System` serves both builds.

use std::pin::Pin;
use std::rc::Rc;

use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::topology::Topology;

/// A system whose nodes can be started as processes.
pub trait System: Sized + 'static {
    /// The keys of the `[system]` table in a cluster file.
    type Params: Serialize + DeserializeOwned + JsonSchema + 'static;

    /// Declares the system's name and roles.
    fn describe(manifest: &mut Manifest<Self>);

    /// Adds the nodes for these parameters to the cluster.
    fn build(&self, params: &Self::Params, cluster: &mut Topology);
}

type Boot<P> = Box<dyn Fn(Rc<P>) -> Pin<Box<dyn Future<Output = ()>>>>;

/// Collects the name and the roles of a system.
pub struct Manifest<S: System> {
    pub(super) name: String,
    pub(super) doc: String,
    pub(super) roles: Vec<(String, Boot<S::Params>)>,
    pub(super) client_role: Option<String>,
}

impl<S: System> Manifest<S> {
    pub(super) fn new() -> Manifest<S> {
        let mut manifest = Manifest { name: String::new(), doc: String::new(), roles: Vec::new(), client_role: None };
        S::describe(&mut manifest);
        manifest
    }

    /// Sets the name of the system, and a one-sentence summary for `--help`.
    pub fn name(&mut self, name: &str, doc: &str) -> &mut Self {
        self.name = name.to_owned();
        self.doc = doc.to_owned();
        self
    }

    /// Declares a role, and the code that its nodes run at each boot.
    pub fn role<F, Fut>(&mut self, name: &str, boot: F) -> &mut Self
    where
        F: Fn(Rc<S::Params>) -> Fut + 'static,
        Fut: Future<Output = ()> + 'static,
    {
        self.roles.push((name.to_owned(), Box::new(move |params| Box::pin(boot(params)))));
        self
    }

    /// Declares the role of the nodes on which client commands run. These nodes do not listen.
    pub fn client_role(&mut self, name: &str) -> &mut Self {
        self.client_role = Some(name.to_owned());
        self
    }
}
