//! The real executables as unmodified programs in the simulator. This tests the back end itself under power losses and
//! partitions, which no test on the host can do.

use e2e::{Ended, Exit, Project, run};

use super::build;
use crate::{DST_PROGRAMS, root};

/// A library that replaces the C library's syncs, and omits those of one kind of file.
const OMIT_SYNCS: &str = "
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

int fsync(int fd) {
    struct stat file;
    return fstat(fd, &file) == 0 && IS_OMITTED(file.st_mode) ? 0 : syscall(SYS_fsync, fd);
}

int fdatasync(int fd) { return fsync(fd); }
";

fn sweep(system: &str, line: &str) -> Ended {
    build(system);
    Project::at(root(), DST_PROGRAMS).dst(&format!("sweep --json {line}"))
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn the_api_suite_passes_as_a_program() {
    sweep("api_suite", "scenarios/apps/real/api.toml --seeds 3 --strict").expect(Exit::Passed);
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn kv_passes_as_a_program() {
    sweep("kv", "scenarios/apps/real/kv.toml --seeds 200 --strict").expect(Exit::Passed);
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn kv_serves_again_within_two_seconds_after_a_long_partition() {
    sweep("kv", "scenarios/apps/real/partition.toml --seeds 10 --strict").expect(Exit::Passed);
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn kv_fails_if_the_back_end_omits_the_syncs_of_files_or_of_directories() {
    let base = root().join("scenarios/apps/real/kv.toml");
    // With no kind omitted, the library alone must do no harm.
    for (is_omitted, exit) in [("S_ISREG", Exit::BugFound), ("S_ISDIR", Exit::BugFound), ("S_ISSOCK", Exit::Passed)] {
        let project = Project::new(DST_PROGRAMS);
        project.write("omit.c", OMIT_SYNCS);
        run(&mut project.command_of("cc", &format!("-shared -fPIC -DIS_OMITTED={is_omitted} omit.c -o omit.so")))
            .expect_success();
        let library = project.path("omit.so");
        let server = format!("env.LD_PRELOAD = '/omit.so'\nfiles.'/omit.so'.host = {library:?}");
        project.write("omit.toml", format!("extends = {base:?}\n[system.roles.server]\n{server}"));
        sweep("kv", &format!("{} --seeds 10", project.path("omit.toml").display())).expect(exit);
    }
}
