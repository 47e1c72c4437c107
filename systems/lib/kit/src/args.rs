//! Declares structs of settings with their defaults.

/// Declares the parameters of a system or the arguments of a workload, each with its default. `paced` adds the fields
/// of [`Pace`](crate::workload::Pace), and the method `pace` that returns it.
///
/// ```
/// use seedbed::Time;
///
/// kit::args! {
///     /// Arguments of `mixed`.
///     pub struct Mixed {
///         /// How many keys there are.
///         keys: u64 = 3,
///     } paced { think: (Time::ZERO, Time::from_millis(100)), deadline: Time::from_secs(4) }
/// }
///
/// let args = Mixed { ops: 50, ..Mixed::default() };
/// assert_eq!((args.keys, args.pace().ops, args.pace().deadline), (3, 50, Time::from_secs(4)));
/// ```
#[macro_export]
macro_rules! args {
    (
        $(#[$meta:meta])*
        pub struct $name:ident { $($(#[$doc:meta])* $field:ident : $type:ty = $default:expr),* $(,)? }
        paced { think: $think:expr, deadline: $deadline:expr }
    ) => {
        $crate::args! {
            $(#[$meta])*
            pub struct $name {
                $($(#[$doc])* $field: $type = $default,)*
                /// The think time between operations: minimum and maximum.
                #[serde(deserialize_with = "kit::workload::range")]
                #[schemars(extend("one_of" = [["1ms", "10ms"], ["5ms", "60ms"], ["5ms", "60ms"], ["50ms", "500ms"]]))]
                think: (::seedbed::Time, ::seedbed::Time) = $think,
                /// The timeout of an operation.
                #[schemars(extend("minDuration" = "1ms"))]
                #[schemars(extend("limits" = ["100ms", "4s"]))]
                deadline: ::seedbed::Time = $deadline,
                /// The number of operations of a client; 0 is unlimited.
                // A limit keeps the runs with short think times cheap.
                #[schemars(extend("one_of" = [100, 400, 400]))]
                ops: u64 = 0,
            }
        }

        impl $name {
            /// The pace of the client.
            pub fn pace(&self) -> $crate::workload::Pace {
                let $name { think, deadline, ops, .. } = *self;
                $crate::workload::Pace { think, deadline, ops }
            }
        }
    };
    (
        $(#[$meta:meta])*
        pub struct $name:ident { $($(#[$doc:meta])* $field:ident : $type:ty = $default:expr),* $(,)? }
    ) => {
        #[derive(Clone, Debug, ::serde::Serialize, ::serde::Deserialize, ::schemars::JsonSchema)]
        $(#[$meta])*
        #[serde(default, deny_unknown_fields)]
        pub struct $name { $($(#[$doc])* pub $field: $type),* }

        impl ::core::default::Default for $name {
            fn default() -> Self {
                $name { $($field: $default),* }
            }
        }
    };
}
