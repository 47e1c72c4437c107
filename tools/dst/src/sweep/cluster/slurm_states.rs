//! What the state and the reason that `squeue` prints for a task mean for a sweep.
//!
//! The sources are `job_state_string` and `job_state_reason.c` in Slurm, and its pages "Job State Codes" and "Job
//! Reason Codes". If Slurm has a sentence about a task, `squeue` prints that in place of the reason's code.

/// Parts of the codes of those reasons that last until somebody intervenes.
#[rustfmt::skip]
const BLOCKING_CODES: [&str; 18] = [
    // The task is held, or its launch has failed.
    "Held", "Hold", "Failure", "BurstBufferOperation", "ReservationDeleted",
    // It asks for what it may not have, or what does not exist.
    "Partition", "Invalid", "NotAllowed", "BadConstraints", "Never", "DeadLine", "Disabled",
    // It exceeds a limit on its own, whatever else runs.
    "PerJob", "PerNode", "MaxMemPerLimit", "QOSMin",
    // Earlier jobs have used up a budget. Other limits, including those on `RunMinutes`, count only what runs now.
    "Minutes", "GrpWall",
];

/// The same for the sentences.
const BLOCKING_PHRASES: [&str; 9] = [
    " held",
    " holding",
    "special exit",
    "use this partition",
    " was deleted",
    " has ended",
    " is invalid",
    "at or exceeds",
    "burst_buffer/",
];

/// What is to be expected of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TaskState {
    /// It runs, or is about to begin or to end.
    Running,
    /// It waits for its turn.
    Queued,
    /// It may never run unless somebody intervenes.
    Blocked,
    /// It will not run again.
    Ended,
}

impl TaskState {
    /// Interprets the fields `%T` and `%r`.
    pub(super) fn of(state: &str, reason: &str) -> TaskState {
        match state {
            "RUNNING" | "CONFIGURING" | "COMPLETING" | "RESIZING" | "SIGNALING" | "STAGE_OUT" => TaskState::Running,
            // Slurm resumes a task that it has suspended for another job.
            "SUSPENDED" => TaskState::Queued,
            "PENDING" | "REQUEUED" | "REQUEUE_FED" | "EXPEDITING" if !is_blocking(reason) => TaskState::Queued,
            "BOOT_FAIL" | "CANCELLED" | "COMPLETED" | "DEADLINE" | "FAILED" | "NODE_FAIL" | "OUT_OF_MEMORY"
            | "PREEMPTED" | "TIMEOUT" => TaskState::Ended,
            // This also covers `REQUEUE_HOLD`, `RESV_DEL_HOLD`, `SPECIAL_EXIT`, `STOPPED`, `REVOKED`, and any new
            // state. A job whose shards advance is not cancelled, so that is safe even if the task runs.
            _ => TaskState::Blocked,
        }
    }
}

fn is_blocking(reason: &str) -> bool {
    // A sentence may name nodes, whose names must not be taken for a code.
    if reason.contains(' ') {
        return BLOCKING_PHRASES.iter().any(|phrase| reason.contains(phrase));
    }
    !reason.contains("RunMinutes") && BLOCKING_CODES.iter().any(|part| reason.contains(part))
}

#[cfg(test)]
mod tests {
    use super::TaskState::*;
    use super::*;

    #[test]
    fn only_a_task_with_a_node_and_work_is_running() {
        for (expected, states) in [
            (Running, "RUNNING CONFIGURING COMPLETING RESIZING SIGNALING STAGE_OUT"),
            (Queued, "PENDING REQUEUED REQUEUE_FED EXPEDITING SUSPENDED"),
            (Blocked, "REQUEUE_HOLD RESV_DEL_HOLD SPECIAL_EXIT STOPPED REVOKED ?"),
            (Ended, "BOOT_FAIL CANCELLED COMPLETED DEADLINE FAILED NODE_FAIL OUT_OF_MEMORY PREEMPTED TIMEOUT"),
        ] {
            for state in states.split(' ') {
                assert_eq!(TaskState::of(state, "None"), expected, "{state}");
            }
        }
    }

    #[test]
    fn a_task_that_only_waits_for_other_jobs_or_for_nodes_is_queued() {
        let codes = "Priority Resources Dependency BeginTime Licenses Reservation Cleaning Prolog Constraints \
                     JobArrayTaskLimit QOSGrpCpuLimit QOSMaxJobsPerUserLimit QOSMaxNodePerUserLimit MaxNodePerAccount \
                     AssocMaxJobsLimit AssocGrpCPURunMinutesLimit MaxCpuRunMinsPerUser BurstBufferStageIn";
        let sentences = [
            "ReqNodeNotAvail, UnavailableNodes:gpuPartition1,held2",
            "Nodes required for job are DOWN, DRAINED or reserved for jobs in higher priority partitions",
        ];
        for reason in codes.split(' ').chain(sentences) {
            assert_eq!(TaskState::of("PENDING", reason), Queued, "{reason}");
        }
    }

    #[test]
    fn a_task_that_is_held_or_asks_for_too_much_is_blocked() {
        let codes = "JobHeldUser JobHeldAdmin JobHoldMaxRequeue JobLaunchFailure BurstBufferOperation InvalidQOS \
                     ReservationDeleted ReservationInvalid PartitionTimeLimit AccountNotAllowed BadConstraints \
                     DependencyNeverSatisfied DeadLine HRESDisabled MaxMemPerLimit QOSMaxCpuPerNode QOSMinGRES \
                     AssocMaxWallDurationPerJobLimit AssocGrpBillingMinutes QOSGrpCPUMinutesLimit QOSGrpWallLimit";
        let sentences = [
            "launch failed requeued held",
            "Reservation night was deleted",
            "Job's QOS not permitted to use this partition (batch allows long not normal)",
            "burst_buffer/lua: slurm_bb_setup: no space",
        ];
        for reason in codes.split(' ').chain(sentences) {
            assert_eq!(TaskState::of("PENDING", reason), Blocked, "{reason}");
            assert_eq!(TaskState::of("REQUEUED", reason), Blocked, "{reason}");
        }
    }
}
