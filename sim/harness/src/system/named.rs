//! Declarations whose names are read at run time, such as those of a scenario that names its programs.

use seedbed_core::api::event::{On, Scope};
use seedbed_core::base::{NodeId, intern};

use super::description::EventInfo;
use super::{Manifest, System};
use crate::metric::Watch;

/// For [`System::declare`]. In each of these, a closure takes the place of a trait, and a fold's state is `T`.
impl<S: System> Manifest<S> {
    /// Declares an event of [`observe_named`](seedbed_core::api::event::observe_named). If it is required, a run
    /// without it fails as if `[expect.run]` asked for one.
    pub fn named_event(&mut self, name: &str, fields: &[String], is_required: bool) -> &mut Self {
        let fields = fields.iter().map(|field| field.clone().into()).collect();
        self.shared.description.events.push(EventInfo {
            name: name.to_owned(),
            fields,
            is_required,
            ..EventInfo::default()
        });
        self
    }

    /// As [`Manifest::selector`].
    pub fn named_selector<T: Default + 'static>(
        &mut self,
        name: &str,
        subscribe: impl Fn(&mut On<T>) + 'static,
        nodes: fn(&T) -> Vec<NodeId>,
    ) -> &mut Self {
        self.shared.add_selector(intern(name), Scope::System, subscribe, nodes);
        self
    }

    /// As [`Manifest::invariant`].
    pub fn named_invariant<T: Default + 'static>(
        &mut self,
        name: &str,
        subscribe: impl Fn(&mut On<T>) + 'static,
    ) -> &mut Self {
        self.shared.add_invariant(intern(name), Scope::System, subscribe);
        self
    }

    /// As [`Manifest::consistency`].
    pub fn named_consistency<T: Default + 'static>(
        &mut self,
        subscribe: impl Fn(&mut Watch<T>) + 'static,
    ) -> &mut Self {
        self.shared.add_consistency(Scope::System, subscribe);
        self
    }

    /// As [`Manifest::work`].
    pub fn named_work(&mut self, event: &str) -> &mut Self {
        self.work.push(intern(event));
        self
    }
}
