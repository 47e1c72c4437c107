//! On the node of `.ci/kubernetes`.

use std::fs;
use std::os::unix::fs::{MetadataExt, chown};

use e2e::Exit;

use super::{FAILING, PASSING, PROGRAMS, RESULTS, Submitter, cluster, on_host, until};

fn submitter() -> Submitter {
    Submitter::new("--on kubernetes --image local.test/dst:1")
}

/// The names of a job's pods, the newest last.
fn pods(job: &str) -> Vec<String> {
    let names = on_host(&format!("kubectl get pods -l job-name={job} -o name --sort-by .metadata.creationTimestamp"));
    names.lines().map(str::to_owned).collect()
}

fn assert_resumed(job: &str) {
    let log = on_host(&format!("kubectl logs {}", pods(job).pop().unwrap()));
    assert!(log.contains("resuming after"), "{log}");
}

#[test]
#[ignore = "needs a cluster"]
fn eight_shards_add_up_and_none_is_retried() {
    for (flags, exit) in [(PASSING, Exit::Passed), (FAILING, Exit::BugFound)] {
        assert_eq!(pods(&submitter().adds_up(flags, exit)).len(), 8);
    }
}

/// A quota rejects each pod that does not state all of its quantities.
#[test]
#[ignore = "needs a cluster"]
fn a_namespace_with_a_quota_admits_the_pods() {
    on_host("kubectl create namespace limited");
    let hard = "requests.cpu=2,limits.cpu=2,requests.memory=1Gi,limits.memory=16Gi";
    on_host(&format!("kubectl --namespace limited create quota all --hard {hard}"));
    submitter().submit(&format!("{PASSING} --tasks 2 -- --namespace limited")).summary(Exit::Passed);
}

/// The image has the scenario, but no shell, no command and no mount.
#[test]
#[ignore = "needs a cluster"]
fn programs_reach_pods_that_have_none_of_their_files() {
    let submitter = submitter().with_programs();
    let mut sweep = submitter.submit(&format!("{PROGRAMS} --tasks 2"));
    submitter.assert_as_alone(&sweep.summary(Exit::Passed), PROGRAMS);
    assert!(sweep.read("err").contains("a shard also needs"));
}

#[test]
#[ignore = "needs a cluster"]
fn a_lost_node_loses_no_seed() {
    let job = submitter().survives(|job, task| {
        let kubelet = fs::read_to_string(cluster().join("kubelet.pid")).unwrap();
        on_host(&format!("kill -STOP {}; kill -KILL {task}", kubelet.trim()));
        // Kubernetes would evict the pod after five minutes. Its node never confirms that.
        on_host(&format!(
            "kubectl delete pod --wait=false -l job-name={job},batch.kubernetes.io/job-completion-index=0"
        ));
        until("the pod is replaced", || pods(job).len() == 3);
        on_host(&format!("kill -CONT {kubelet}"));
    });
    assert_resumed(&job);
}

#[test]
#[ignore = "needs a cluster"]
fn a_shard_that_is_cut_after_a_bug_is_retried() {
    assert_resumed(&submitter().survives(|_, task| drop(on_host(&format!("kill -TERM {task}")))));
}

#[test]
#[ignore = "needs a cluster"]
fn ctrl_c_cancels() {
    let job = submitter().is_cancelled_by_ctrl_c();
    assert_eq!(on_host(&format!("kubectl get job {job} --ignore-not-found")), "");
}

#[test]
#[ignore = "needs a cluster"]
fn a_job_that_cannot_run_is_one_error() {
    submitter().fails("-- --namespace none", r#"namespaces "none" not found"#);
    submitter().fails("--scheduler-timeout 10s --volume none", r#"persistentvolumeclaim "none" not found"#);
    submitter().fails("--scheduler-timeout 10s --volume /none", "/none is not a directory");
    Submitter::new("--on kubernetes --image local.test/none:1").fails("--scheduler-timeout 10s", "Image");
    assert_eq!(on_host("kubectl get pods --field-selector status.phase=Pending -o name"), "");
}

#[test]
#[ignore = "needs a cluster"]
fn a_shard_that_fails_shows_its_error() {
    submitter().fails("--volume /var/log", "expected the directory of a sweep");
    // The pods get a directory whose sweep is of another commit.
    let other = submitter();
    let submitter = submitter();
    other.submit(&format!("{PASSING} --tasks 2 --print")).end().expect(Exit::Passed);
    let definition = other.sweep().join("sweep.json");
    fs::write(&definition, fs::read_to_string(&definition).unwrap().replace(r#""commit":""#, r#""commit":"0"#))
        .unwrap();
    fs::rename(other.project.path(RESULTS), other.project.path("results")).unwrap();
    submitter
        .fails(&format!("--volume {}/results", other.project.directory().display()), "belongs to a different build");
}

#[test]
#[ignore = "needs a cluster"]
fn a_printed_job_uses_a_directory_of_a_claim() {
    let submitter = submitter();
    let flags = format!("{PASSING} --tasks 2 --volume results/nightly --print");
    submitter.submit(&flags).end().expect(Exit::Passed);
    // As if another user than root had submitted it.
    chown(submitter.sweep(), Some(1234), Some(1234)).unwrap();
    let mut print = submitter.submit(&flags);
    let name = submitter.sweep().file_name().unwrap().to_owned();
    print.end().expect(Exit::Passed);
    let directory = submitter.project.directory();
    let file = print.output.path().join("out");
    fs::rename(directory.join(RESULTS), directory.join("nightly")).unwrap();
    let job = on_host(&format!(
        "kubectl create -f - >/dev/null <<END
apiVersion: v1
kind: PersistentVolume
metadata: {{name: results}}
spec: {{accessModes: [ReadWriteMany], capacity: {{storage: 1Gi}}, hostPath: {{path: {}}}}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{name: results}}
spec: {{accessModes: [ReadWriteMany], resources: {{requests: {{storage: 1Gi}}}}}}
END
kubectl create -o name -f {}",
        directory.display(),
        file.display()
    ));
    on_host(&format!("kubectl wait --for condition=Complete --timeout 5m {job}"));
    submitter.assert_as_alone(&submitter.start(["merge", "nightly", "--json"]).summary(Exit::Passed), PASSING);
    assert_eq!(fs::metadata(directory.join("nightly/sweeps").join(name).join("1.done")).unwrap().uid(), 1234);
}
