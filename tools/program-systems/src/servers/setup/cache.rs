//! A cache of the initial disks that the steps of `init` with `cached = true` produce. The runs of a process share it.
//!
//! Each disk is made in a simulation of its own, with a fixed seed. So it is the same in every process, and a run does
//! not depend on whether it has made the disk or found it.
//!
//! Before a run begins, [`hold_initial_disks`] makes its disks and keeps them from being evicted. During the run, each
//! server fetches its own with [`Recipe::cached_disk`].

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use seedbed::host::Executables;
use seedbed::scenario::Diagnostic;
use seedbed::system::mask_secrets;
use seedbed::{Date, Simulation, Time, time};
use seedbed_linux::program::{InitialDisk, Program};

use super::disk;
use crate::servers::base::template::{Node, Values};
use crate::servers::config::files::Contents;
use crate::servers::config::params::Params;
use crate::servers::wire::{SHELL, execute};

/// If the cache has more disks than this, it evicts the disks that no run is using.
const CAPACITY: usize = 4;

/// The virtual time that a cached step may take by default.
const TIMEOUT: Duration = Duration::from_secs(600);

/// The cache, with the most recently used disk last.
static DISKS: Mutex<Vec<Cached>> = Mutex::new(Vec::new());

struct Cached {
    key: Key,
    disk: Arc<InitialDisk>,
}

/// Identifies a cached disk. Its parts are in their `Debug` form, so that they can be compared.
#[derive(PartialEq)]
struct Key {
    /// The executables of the host, and the places from which they take their files.
    executables: String,
    /// The date and the [`Recipe`].
    recipe: String,
}

fn lock_cache() -> MutexGuard<'static, Vec<Cached>> {
    DISKS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Why a disk could not be made.
struct MakeError {
    /// The index of the step that has failed, if the cause is a step.
    step: Option<usize>,
    why: String,
}

impl MakeError {
    fn outside_steps(why: impl ToString) -> MakeError {
        MakeError { step: None, why: why.to_string() }
    }
}

/// Everything that determines the initial disk of a node, except for the date and the files of the host.
#[derive(Clone, Debug)]
pub(super) struct Recipe {
    files: BTreeMap<String, Contents>,
    /// A program in the node's image, if it has one. The paths of `files` may lead through the links of that image.
    in_image: Option<Program>,
    /// The cached steps, with their timeouts.
    commands: Vec<(Program, Duration)>,
}

impl Recipe {
    pub(super) fn new(params: &Params, node: &Node) -> Recipe {
        let role = &params.roles[&node.role];
        let values = Values::new();
        let scope = params.scope(node, &values);

        let mut files = BTreeMap::new();
        for (path, entry) in role.files.iter().filter(|(_, entry)| role.writes(entry)) {
            files.insert(path.clone(), entry.contents(scope).expect("the entry has been validated"));
        }

        let mut commands = Vec::new();
        for step in role.init.iter().take_while(|step| step.cached) {
            let Some(command) = &step.run else { continue };
            let program = params.equip(command.program(scope), node);
            let timeout = step.timeout.map_or(TIMEOUT, Time::duration);
            commands.push((program, timeout));
        }
        let in_image = role.image.is_some().then(|| params.equip(Program::new(SHELL), node));
        Recipe { files, in_image, commands }
    }

    /// The number of steps that the cached disk replaces.
    pub(super) fn step_count(&self) -> usize {
        self.commands.len()
    }

    pub(super) async fn write_files(&self) -> Result<(), String> {
        disk::write(&self.files, self.in_image.as_ref()).await
    }

    /// The key under which the cache keeps the disk of this recipe.
    fn key(&self, date: Date) -> Key {
        let Executables { paths, places, copies } = Executables::provided();
        let executables = format!("{paths:?} {places:?} {:?}", copies.as_ref().map(Arc::as_ptr));
        Key { executables, recipe: self.describe(date) }
    }

    fn describe(&self, date: Date) -> String {
        format!("{date:?} {self:?}")
    }

    /// The disk that [`hold_initial_disks`] has provided for the current run, or `None` if no step is cached.
    pub(super) fn cached_disk(&self) -> Option<Arc<InitialDisk>> {
        if self.commands.is_empty() {
            return None;
        }
        // Another thread may have provided other executables since, so the key is compared without them.
        let recipe = self.describe(time::date());
        lock_cache().iter().rfind(|cached| cached.key.recipe == recipe).map(|cached| cached.disk.clone())
    }

    /// Makes the disk, by running the steps in a simulation with one node.
    fn make(&self, date: Date) -> Result<InitialDisk, MakeError> {
        let limit = self.commands.iter().map(|(_, timeout)| *timeout).sum::<Duration>() + TIMEOUT;
        let simulation = Simulation::builder().date(date).build().expect("the default settings are valid");
        let recipe = self.clone();
        let ended = simulation.run(|sim| sim.wait(sim.client("init", recipe.run_and_capture()), limit));

        // The simulation can fail, the wait can time out, and the steps themselves can fail.
        let waited = ended.map_err(MakeError::outside_steps)?.value;
        waited.map_err(MakeError::outside_steps)?
    }

    /// Writes the files and runs the steps on the running node, and returns the resulting disk.
    async fn run_and_capture(self) -> Result<InitialDisk, MakeError> {
        self.write_files().await.map_err(MakeError::outside_steps)?;

        // A daemon that was killed at the end of one step may explain the failure of a later step.
        let mut notes = String::new();
        for (index, (program, timeout)) in self.commands.into_iter().enumerate() {
            let ended = execute(program, timeout).await;
            if let Some(note) = ended.killed_daemon() {
                notes += &format!("\n{note}");
            }
            if let Err(problem) = ended.judge() {
                let mut why = format!("{problem}{notes}");
                mask_secrets(&mut why);
                return Err(MakeError { step: Some(index), why });
            }
        }
        InitialDisk::capture().await.map_err(MakeError::outside_steps)
    }
}

/// Makes the disks that a run needs, unless the process has them. They stay in the cache while the result lives.
pub(crate) fn hold_initial_disks(params: &Params, date: Date) -> Result<Box<dyn Any>, Diagnostic> {
    let mut held = Vec::new();
    for node in params.nodes() {
        let has_cached_steps = params.roles[&node.role].init.iter().any(|step| step.cached);
        if !has_cached_steps {
            continue;
        }

        let recipe = Recipe::new(params, node);
        let key = recipe.key(date);
        let found = lock_cache().iter().find(|cached| cached.key == key).map(|cached| cached.disk.clone());
        let disk = match found {
            Some(disk) => disk,
            None => Arc::new(recipe.make(date).map_err(|error| diagnose(params, node, error))?),
        };
        held.push(remember(key, disk));
    }
    Ok(Box::new(held))
}

/// Makes a disk the most recently used one, and evicts others if the cache is full. Returns the disk to hold.
fn remember(key: Key, mut disk: Arc<InitialDisk>) -> Arc<InitialDisk> {
    let mut disks = lock_cache();
    // Another thread may have added the same disk, which must then stay while this run lasts.
    if let Some(index) = disks.iter().position(|cached| cached.key == key) {
        disk = disks.remove(index).disk;
    }
    disks.push(Cached { key, disk: disk.clone() });

    let is_unused = |cached: &Cached| Arc::strong_count(&cached.disk) == 1;
    while disks.len() > CAPACITY
        && let Some(oldest_unused) = disks.iter().position(is_unused)
    {
        disks.remove(oldest_unused);
    }
    disk
}

/// Turns an error into a diagnostic that points at the step in the scenario.
fn diagnose(params: &Params, node: &Node, MakeError { step, why }: MakeError) -> Diagnostic {
    let help = "a cached step cannot reach other nodes, and can read only the host's files that are in `files`\n\
                remove `cached` to see which files the step could not find";
    let key = params.roles[&node.role].init.key(&format!("roles.{}.init", node.role), step.unwrap_or(0));
    Diagnostic::error("this step failed").help(format!("{why}\n{help}")).key(key)
}
