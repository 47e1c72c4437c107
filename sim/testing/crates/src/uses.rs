//! A typical use of each crate.

use std::collections::HashSet;
use std::future::ready;
use std::sync::LazyLock;
use std::time::Duration;

use seedbed::time::sleep;

use crate::Seen::{self, Constant, Random};

const SECOND: Duration = Duration::from_secs(1);

const KEYS: std::ops::Range<u64> = 0..16;

fn bytes(data: impl AsRef<[u8]>) -> Vec<u64> {
    data.as_ref().iter().map(|&byte| byte.into()).collect()
}

fn order(keys: impl IntoIterator<Item = u64>) -> Seen {
    Random(keys.into_iter().collect())
}

/// Asserts that a clock, which returns nanoseconds, sees a virtual second pass. Returns its first reading.
async fn clock(read: impl Fn() -> u64) -> Vec<u64> {
    let start = read();
    sleep(SECOND).await;
    let elapsed = Duration::from_nanos(read() - start);
    assert!((SECOND..SECOND * 11 / 10).contains(&elapsed), "the clock has advanced by {elapsed:?}");
    vec![start]
}

pub(crate) async fn of_crate(name: &str) -> Seen {
    match name {
        // Hashing.
        "ahash" => order(ahash::AHashSet::<u64>::from_iter(KEYS)),
        "dashmap" => order(dashmap::DashSet::<u64>::from_iter(KEYS)),
        "foldhash" => order(foldhash::HashSet::<u64>::from_iter(KEYS)),
        "hashbrown" => order(hashbrown::HashSet::<u64>::from_iter(KEYS)),
        "indexmap" => Constant(indexmap::IndexSet::<u64>::from_iter(KEYS).into_iter().collect()),
        "rapidhash" => order(rapidhash::RapidHashSet::<u64>::from_iter(KEYS)),
        "petgraph" => {
            let ring = petgraph::graph::UnGraph::<(), ()>::from_edges((0..16_u32).map(|node| (node, (node + 1) % 16)));
            order(petgraph::algo::dijkstra(&ring, 0.into(), None, |_| 1).into_keys().map(|node| node.index() as u64))
        }
        "quick_cache" => {
            let cache = quick_cache::sync::Cache::<u64, u64>::new(64);
            (0..256).for_each(|key| cache.insert(key, key));
            order((0..256).filter_map(|key| cache.get(&key)))
        }

        // Randomness.
        "backon" => {
            let delays = backon::BackoffBuilder::build(backon::ExponentialBuilder::default().with_jitter());
            order(delays.map(|delay| delay.as_nanos() as u64))
        }
        "bson" => Random(bytes(bson::oid::ObjectId::new().bytes())),
        "fastrand" => order([fastrand::u64(..)]),
        "nanoid" => Random(bytes(nanoid::nanoid!())),
        "rand" => order([rand::random()]),
        "uuid" => Random(bytes(uuid::Uuid::now_v7())),
        "tokio" => {
            let mut choices = Vec::new();
            for _ in KEYS {
                choices.push(tokio::select! { branch = ready(0) => branch, branch = ready(1) => branch });
            }
            Random(choices)
        }
        "futures-util" => {
            use futures_util::future::ready;
            let mut choices = Vec::new();
            for _ in KEYS {
                choices.push(futures_util::select! { branch = ready(0) => branch, branch = ready(1) => branch });
            }
            // Its generator is seeded by a counter alone.
            Constant(choices)
        }

        // Time.
        "chrono" => Random(clock(|| chrono::Utc::now().timestamp_nanos_opt().unwrap() as u64).await),
        "jiff" => Random(clock(|| jiff::Timestamp::now().as_nanosecond() as u64).await),
        "time" => Random(clock(|| time::OffsetDateTime::now_utc().unix_timestamp_nanos() as u64).await),
        "fastant" => Random(bytes(format!("{:?}", fastant::Instant::now()))),
        "quanta" => {
            let start = quanta::Instant::now();
            Constant(clock(|| start.elapsed().as_nanos() as u64).await)
        }
        "rustix" => {
            assert_eq!(rustix::param::page_size(), 4096);
            let now = || Duration::try_from(rustix::time::clock_gettime(rustix::time::ClockId::Monotonic)).unwrap();
            Random(clock(|| now().as_nanos() as u64).await)
        }
        "governor" => {
            let limiter = governor::RateLimiter::direct(governor::Quota::per_second(2.try_into().unwrap()));
            let allowed = || std::iter::from_fn(|| limiter.check().ok()).count() as u64;
            let first = allowed();
            sleep(SECOND).await;
            assert_eq!([first, allowed()], [2, 2]);
            // The calibration of the clock shows in how far std's clock is ahead.
            Constant(vec![std::time::UNIX_EPOCH.elapsed().unwrap().subsec_nanos().into()])
        }

        // Statics.
        "cached" => {
            #[cached::proc_macro::cached(time = 60, with_cached_flag = true)]
            fn square(number: u64) -> cached::Return<u64> {
                cached::Return::new(number * number)
            }
            Constant([1, 2, 1].map(|number| square(number).was_cached.into()).into())
        }
        "lasso" => {
            static NAMES: LazyLock<std::sync::Mutex<lasso::Rodeo>> = LazyLock::new(Default::default);
            let key = NAMES.lock().unwrap().get_or_intern(seedbed::rand::below(1 << 40).to_string());
            Constant(vec![key.into_inner().get().into()])
        }
        "prometheus" => {
            static REQUESTS: LazyLock<prometheus::IntCounter> =
                LazyLock::new(|| prometheus::register_int_counter!("requests_total", "Requests served.").unwrap());
            REQUESTS.inc();
            Constant(bytes(prometheus::TextEncoder::new().encode_to_string(&prometheus::gather()).unwrap()))
        }
        "regex" => {
            // The static is never changed after its first use, but that use shifts the keys of all later hash maps.
            static WORD: LazyLock<regex::Regex> = LazyLock::new(|| regex::Regex::new("^(?<word>a+)$").unwrap());
            assert!(WORD.is_match("aa"));
            order(HashSet::<u64>::from_iter(KEYS))
        }
        "tracing-subscriber" => {
            _ = tracing_subscriber::util::SubscriberInitExt::try_init(tracing_subscriber::registry());
            Constant(Vec::from_iter(tracing::info_span!("request").id().map(|id| id.into_u64())))
        }
        "ustr" => {
            let names = ustr::UstrSet::from_iter(KEYS.map(|key| ustr::ustr(&key.to_string())));
            order(names.iter().map(|name| name.parse().unwrap()))
        }
        _ => panic!("no use of the crate `{name}` is known"),
    }
}
