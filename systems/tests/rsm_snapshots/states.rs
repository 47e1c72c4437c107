//! A state that is larger than a message may be.

use std::collections::BTreeMap;

use storage::snapshot::Snapshots;

use super::{LIVE, LONG, MIB, PAGE, PEAK, disk_alone, live_from_here, run};

type Rows = BTreeMap<u32, (u64, u64)>;

#[test]
fn a_state_above_the_limit_of_the_codec_is_never_in_memory_twice() {
    let (bytes, saving, loading, size) = run(|sim| {
        let job = sim.client("client", async {
            let state: Rows = (0..900_000).map(|index| (index as u32, (index * 7, index))).collect();
            let snapshots = Snapshots::open("snapshots").await.unwrap();
            let before = live_from_here();
            let mut writer = snapshots.create(1).await.unwrap();
            writer.put(&state).await.unwrap();
            let bytes = writer.len() as usize;
            writer.commit().await.unwrap();
            let saving = PEAK.get() - before;
            let before = live_from_here();
            let loaded: Rows = snapshots.open_verified(1).await.unwrap().get().await.unwrap();
            let loading = PEAK.get() - before;
            let size = LIVE.get() - before;
            assert!(loaded == state, "the states differ");
            (bytes, saving, loading, size)
        });
        sim.wait(job, LONG).expect("it is saved and loaded")
    });
    assert!(bytes as u64 > seedbed::codec::LIMIT, "{bytes} bytes");
    let (disk, _) = disk_alone(bytes.div_ceil(PAGE));
    println!(
        "{bytes} bytes; at most {saving} more to save them, of which the disk takes {disk}; {loading} to load {size}"
    );
    assert!(saving - disk < 4 * MIB as isize, "{} bytes", saving - disk);
    assert!(loading - size.max(bytes as isize) < 4 * MIB as isize, "{loading} bytes for {size}");
}
