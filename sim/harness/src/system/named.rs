//! Declarations whose names are read at run time, such as those of a scenario that names its programs.

use seedbed_core::api::event::{On, Scope};
use seedbed_core::base::{NodeId, intern};

use super::description::EventInfo;
use super::{Manifest, System};
use crate::metric::{Unit, Watch};

/// Declarations whose names are known only at run time, for use in [`System::declare`]. These methods take closures
/// instead of trait implementations, and `T` is the state of the fold.
impl<S: System> Manifest<S> {
    /// Declares an event that is reported with [`observe_named`](seedbed_core::api::event::observe_named). If it is
    /// required, a run in which it never occurs fails, as if `[expect.run]` had a minimum of 1 for it.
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

    /// Like [`Manifest::selector`], with a name that is chosen at run time.
    pub fn named_selector<T: Default + 'static>(
        &mut self,
        name: &str,
        subscribe: impl Fn(&mut On<T>) + 'static,
        nodes: fn(&T) -> Vec<NodeId>,
    ) -> &mut Self {
        self.shared.add_selector(intern(name), Scope::System, subscribe, nodes);
        self
    }

    /// Like [`Manifest::invariant`], with a name that is chosen at run time.
    pub fn named_invariant<T: Default + 'static>(
        &mut self,
        name: &str,
        subscribe: impl Fn(&mut On<T>) + 'static,
    ) -> &mut Self {
        self.shared.add_invariant(intern(name), Scope::System, subscribe);
        self
    }

    /// Like [`Manifest::consistency`], with a closure that subscribes to the events.
    pub fn named_consistency<T: Default + 'static>(
        &mut self,
        subscribe: impl Fn(&mut Watch<T>) + 'static,
    ) -> &mut Self {
        self.shared.add_consistency(Scope::System, subscribe);
        self
    }

    /// Like [`Manifest::work`], for the event with this name.
    pub fn named_work(&mut self, event: &str) -> &mut Self {
        self.work.push(Unit::event(intern(event)));
        self
    }
}
