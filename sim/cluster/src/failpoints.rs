//! The switch for the failpoints and the knobs of `seedbed-buggify`.

use serde_json::json;

use crate::Cluster;
use crate::channel::call;

impl Cluster {
    /// Runs the code as it ships with every seed: no [`buggify!`](crate::buggify) fires, and each
    /// [`knob!`](crate::knob) has its default. This suits a test that bounds latency or throughput.
    ///
    /// # Panics
    ///
    /// If the test or a node has already reached one of these macros.
    ///
    /// ```
    /// # use seedbed_test::{Cluster, knob};
    /// # fn test(cluster: Cluster) {
    /// cluster.disable_failpoints();
    /// assert_eq!(knob!("log.snapshot-after", 5_000_u64, 1..=50), 5_000);
    /// # }
    /// ```
    #[track_caller]
    pub fn disable_failpoints(&self) {
        call(json!("disable_failpoints"));
    }
}
