//! The disks that the cached steps of `init` leave.
//!
//! Each is made in a simulation of its own, with a fixed seed. So it is the same in every process, and a run does not
//! depend on whether it has made the image or found it.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use seedbed::program::{DiskImage, Executables, Program};
use seedbed::scenario::Diagnostic;
use seedbed::{Date, Simulation, Time, time};

use super::disk;
use crate::programs::base::template::{Node, Values};
use crate::programs::config::disk::Contents;
use crate::programs::config::params::Params;
use crate::programs::wire::execute;

/// How many images are kept although no run uses them.
const UNUSED: usize = 4;

/// The virtual time that a cached step may take by default.
const TIMEOUT: Duration = Duration::from_secs(600);

/// The images by the text of their recipes, with the most recently used last.
static IMAGES: Mutex<Vec<(String, Arc<DiskImage>)>> = Mutex::new(Vec::new());

fn images() -> MutexGuard<'static, Vec<(String, Arc<DiskImage>)>> {
    IMAGES.lock().unwrap_or_else(PoisonError::into_inner)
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
        let (role, values) = (&params.roles[&node.role], Values::new());
        let scope = params.scope(node, &values);
        let files = role.disk.iter().map(|(path, it)| (path.clone(), it.contents(scope).expect("it is validated")));
        let commands = role.init.iter().take_while(|step| step.cached).filter_map(|step| {
            Some((params.equip(step.run.as_ref()?.program(scope), node), step.timeout.map_or(TIMEOUT, Time::duration)))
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

    fn key(&self, date: Date) -> String {
        let Executables { paths, directory, root, .. } = Executables::provided();
        format!("{paths:?} {directory:?} {root:?} {date:?} {self:?}")
    }

    /// The image that [`hold_images`] has provided for the current run, or `None` if no step is cached.
    pub(super) fn image(&self) -> Option<Arc<DiskImage>> {
        // Another thread may have provided other executables since, so the key is compared without them.
        let end = (self.steps() > 0).then(|| format!(" {:?} {self:?}", time::date()))?;
        images().iter().rfind(|(known, _)| known.ends_with(&end)).map(|(_, image)| image.clone())
    }

    /// An error has the index of its step, if it has one.
    fn make(&self, date: Date) -> Result<DiskImage, (Option<usize>, String)> {
        let recipe = self.clone();
        let work = move || async move {
            recipe.write_files().await.map_err(|why| (None, why))?;
            let mut notes = String::new();
            for (index, (program, timeout)) in recipe.commands.into_iter().enumerate() {
                let ended = execute(program, timeout).await;
                notes.extend(ended.killed_daemon().map(|note| format!("\n{note}")));
                ended.judge().map_err(|problem| (Some(index), format!("{problem}{notes}")))?;
            }
            DiskImage::capture().await.map_err(|error| (None, error.to_string()))
        };
        let limit = self.commands.iter().map(|(_, timeout)| *timeout).sum::<Duration>() + TIMEOUT;
        let simulation = Simulation::builder().date(date).build().expect("the default settings are valid");
        let ended = simulation.run(|sim| sim.wait(sim.client("init", work()), limit));
        ended.map_err(|error| (None, error.to_string()))?.value.map_err(|error| (None, error.to_string()))?
    }
}

/// Makes the images that a run needs, unless the process has them. They stay in the cache while the result lives.
pub(crate) fn hold_images(params: &Params, date: Date) -> Result<Box<dyn Any>, Diagnostic> {
    let mut held = Vec::new();
    for node in params.nodes().iter().filter(|node| params.roles[&node.role].init.iter().any(|step| step.cached)) {
        let recipe = Recipe::of(params, node);
        let key = recipe.key(date);
        let found = images().iter().find(|(known, _)| *known == key).map(|(_, image)| image.clone());
        let image = found.map_or_else(|| recipe.make(date).map(Arc::new), Ok).map_err(|(step, why)| {
            let (init, table) = (&params.roles[&node.role].init, format!("roles.{}.init", node.role));
            let help = "a cached step cannot reach other nodes, and can read only the host files in `mounts`\n\
                        remove `cached` to see which files the step could not find";
            let error = Diagnostic::error("this step failed").help(format!("{why}\n{help}"));
            error.key(init.key(&table, step.unwrap_or(0)))
        })?;
        let mut images = images();
        // Another thread may have added the same image, which must then stay while this run lasts.
        let image = images.extract_if(.., |(known, _)| *known == key).next().map_or(image, |(_, image)| image);
        images.push((key, image.clone()));
        held.push(image);
        let mut surplus = images.len().saturating_sub(UNUSED);
        images.retain(|(_, image)| {
            let is_dropped = surplus > 0 && Arc::strong_count(image) == 1;
            surplus -= usize::from(is_dropped);
            !is_dropped
        });
    }
    Ok(Box::new(held))
}
