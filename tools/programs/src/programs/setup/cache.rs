//! A cache of the disk images that the steps of `init` with `cached = true` produce. All runs of a process share it.
//!
//! Each image is made in a simulation of its own, with a fixed seed. So it is the same in every process, and a run does
//! not depend on whether it has made the image or found it.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use seedbed::host::Executables;
use seedbed::scenario::Diagnostic;
use seedbed::{Date, Simulation, Time, time};
use seedbed_linux::program::{DiskImage, Program};

use super::disk;
use crate::programs::base::template::{Node, Values};
use crate::programs::config::files::Contents;
use crate::programs::config::params::Params;
use crate::programs::wire::execute;

/// The number of images beyond which those that no run uses are evicted.
const CAPACITY: usize = 4;

/// The virtual time that a cached step may take by default.
const TIMEOUT: Duration = Duration::from_secs(600);

/// The cache, with the most recently used image last.
static IMAGES: Mutex<Vec<Cached>> = Mutex::new(Vec::new());

struct Cached {
    /// The result of [`Recipe::key`].
    key: String,
    image: Arc<DiskImage>,
}

fn images() -> MutexGuard<'static, Vec<Cached>> {
    IMAGES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Why an image could not be made.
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

/// Everything that determines the image of a node, except for the date and the files of the host.
#[derive(Clone, Debug)]
pub(super) struct Recipe {
    files: BTreeMap<String, Contents>,
    /// The cached steps, with their timeouts.
    commands: Vec<(Program, Duration)>,
}

impl Recipe {
    pub(super) fn of(params: &Params, node: &Node) -> Recipe {
        let role = &params.roles[&node.role];
        let values = Values::new();
        let scope = params.scope(node, &values);
        let writable = role.files.iter().filter(|(_, entry)| role.writes(entry));
        let files = writable.map(|(path, it)| (path.clone(), it.contents(scope).expect("it is validated")));
        let commands = role.init.iter().take_while(|step| step.cached).filter_map(|step| {
            let program = params.equip(step.run.as_ref()?.program(scope), node);
            Some((program, step.timeout.map_or(TIMEOUT, Time::duration)))
        });
        Recipe { files: files.collect(), commands: commands.collect() }
    }

    /// The number of steps that its image replaces.
    pub(super) fn steps(&self) -> usize {
        self.commands.len()
    }

    pub(super) async fn write_files(&self) -> Result<(), String> {
        disk::write(&self.files).await
    }

    /// The key under which the cache keeps the image of this recipe.
    fn key(&self, date: Date) -> String {
        let Executables { paths, places, copies } = Executables::provided();
        format!("{paths:?} {places:?} {:?} {date:?} {self:?}", copies.as_ref().map(Arc::as_ptr))
    }

    /// The image that [`hold_images`] has provided for the current run, or `None` if no step is cached.
    pub(super) fn image(&self) -> Option<Arc<DiskImage>> {
        if self.steps() == 0 {
            return None;
        }
        // Another thread may have provided other executables since, so the key is compared without them.
        let end_of_key = format!(" {:?} {self:?}", time::date());
        images().iter().rfind(|cached| cached.key.ends_with(&end_of_key)).map(|cached| cached.image.clone())
    }

    /// Makes the image, by running the steps in a simulation with one node.
    fn make(&self, date: Date) -> Result<DiskImage, MakeError> {
        let recipe = self.clone();
        let work = move || async move {
            recipe.write_files().await.map_err(MakeError::outside_steps)?;
            let mut notes = String::new();
            for (index, (program, timeout)) in recipe.commands.into_iter().enumerate() {
                let ended = execute(program, timeout).await;
                if let Some(note) = ended.killed_daemon() {
                    notes += &format!("\n{note}");
                }
                ended.judge().map_err(|problem| MakeError { step: Some(index), why: format!("{problem}{notes}") })?;
            }
            DiskImage::capture().await.map_err(MakeError::outside_steps)
        };
        let limit = self.commands.iter().map(|(_, timeout)| *timeout).sum::<Duration>() + TIMEOUT;
        let simulation = Simulation::builder().date(date).build().expect("the default settings are valid");
        let ended = simulation.run(|sim| sim.wait(sim.client("init", work()), limit));
        let waited = ended.map_err(MakeError::outside_steps)?.value;
        waited.map_err(MakeError::outside_steps)?
    }
}

/// Makes the images that a run needs, unless the process has them. They stay in the cache while the result lives.
pub(crate) fn hold_images(params: &Params, date: Date) -> Result<Box<dyn Any>, Diagnostic> {
    let mut held = Vec::new();
    for node in params.nodes().iter().filter(|node| params.roles[&node.role].init.iter().any(|step| step.cached)) {
        let recipe = Recipe::of(params, node);
        let key = recipe.key(date);
        let found = images().iter().find(|cached| cached.key == key).map(|cached| cached.image.clone());
        let image = match found {
            Some(image) => image,
            None => Arc::new(recipe.make(date).map_err(|error| diagnose(params, node, error))?),
        };
        held.push(remember(key, image));
    }
    Ok(Box::new(held))
}

/// Makes an image the most recently used one, and evicts others if the cache is full. Returns the image to hold.
fn remember(key: String, mut image: Arc<DiskImage>) -> Arc<DiskImage> {
    let mut images = images();
    // Another thread may have added the same image, which must then stay while this run lasts.
    if let Some(index) = images.iter().position(|cached| cached.key == key) {
        image = images.remove(index).image;
    }
    images.push(Cached { key, image: image.clone() });

    let is_unused = |cached: &Cached| Arc::strong_count(&cached.image) == 1;
    while images.len() > CAPACITY
        && let Some(oldest_unused) = images.iter().position(is_unused)
    {
        images.remove(oldest_unused);
    }
    image
}

fn diagnose(params: &Params, node: &Node, MakeError { step, why }: MakeError) -> Diagnostic {
    let help = "a cached step cannot reach other nodes, and can read only the host's files that are in `files`\n\
                remove `cached` to see which files the step could not find";
    let key = params.roles[&node.role].init.key(&format!("roles.{}.init", node.role), step.unwrap_or(0));
    Diagnostic::error("this step failed").help(format!("{why}\n{help}")).key(key)
}
