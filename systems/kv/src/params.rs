//! The parameters of the system: the keys of `[system]` in a scenario or a cluster file.

rsm::params! {
    /// The keys of `[system]`.
    pub struct Params {
        /// The most bytes of a value.
        #[schemars(range(max = 1_073_741_824))]
        #[schemars(extend("limits" = [12, 65_536]))]
        max_value: usize = 64 << 10,
        /// The most bytes of all keys and values: see [`Limits::total`](crate::store::Limits::total).
        #[schemars(range(max = 1_073_741_824))]
        #[schemars(extend("limits" = [70, 1_048_576]))]
        max_bytes: usize = 4 << 20,
    }
}
