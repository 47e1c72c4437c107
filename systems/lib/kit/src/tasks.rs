//! Several tasks of one owner.

use seedbed::task::{self, JoinHandle};

/// Tasks that run at the same time, and end with their owner: dropping it aborts them.
///
/// ```
/// use std::time::Duration;
/// use kit::tasks::Tasks;
///
/// let run = seedbed::simulate(1, |sim| {
///     let doubled = sim.client("client", async {
///         let mut tasks = Tasks::default();
///         (1..4).for_each(|n| tasks.spawn(async move { 2 * n }));
///         tasks.join().await
///     });
///     sim.wait(doubled, Duration::from_secs(1))
/// });
/// assert_eq!(run.unwrap().value, Ok(vec![2, 4, 6]));
/// ```
#[derive(Debug)]
pub struct Tasks<T>(Vec<JoinHandle<T>>);

impl<T> Default for Tasks<T> {
    fn default() -> Self {
        Tasks(Vec::new())
    }
}

impl<T: 'static> Tasks<T> {
    /// Starts a task.
    pub fn spawn(&mut self, task: impl Future<Output = T> + 'static) {
        self.0.push(task::spawn(task));
    }

    /// Waits for all tasks, and returns their results in the order of the starts.
    pub async fn join(mut self) -> Vec<T> {
        let mut results = Vec::with_capacity(self.0.len());
        for task in &mut self.0 {
            results.extend(task.await.ok());
        }
        results
    }
}

impl<T> Drop for Tasks<T> {
    fn drop(&mut self) {
        self.0.iter().for_each(JoinHandle::abort);
    }
}
