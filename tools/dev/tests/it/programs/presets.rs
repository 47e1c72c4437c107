//! The presets pass on the servers that only conda-forge provides, and repeat exactly.

use super::{Dst, keep_isolation_levels};

const FLAGS: &str = "--seeds 4 --strict --verify";

#[test]
#[ignore = "needs MongoDB: .ci/run programs_presets"]
fn mongodb_passes() {
    let dst = Dst::in_scratch();
    dst.sweep(&dst.scenario("mongodb"), FLAGS).expect(0);
}

#[test]
#[ignore = "needs MySQL: .ci/run programs_presets"]
fn mysql_passes_with_the_preset_for_mariadb() {
    let dst = Dst::in_scratch();
    let mut preset = dst.scenario("mariadb");
    // As in MariaDB, repeatable read is not snapshot isolation.
    keep_isolation_levels(&mut preset, &["SERIALIZABLE", "READ COMMITTED"]);
    dst.sweep(&preset, FLAGS).expect(0);
}
