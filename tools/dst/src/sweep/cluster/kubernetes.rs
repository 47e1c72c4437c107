//! A sweep as an Indexed Job of Kubernetes. The image has the program and the scenarios, and a volume has the results.
//!
//! The Job has no `podFailurePolicy`. With one, Kubernetes replaces a pod only when its node reports its end, which a
//! lost node never does.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::client::{call, submission_error};
use super::{Engine, Job, RETRIES, Status, error_in, tail_of};
use crate::base::stop::Stop;
use crate::base::{files, text};

/// Where a pod has the results directory.
const MOUNT: &str = "/results";

/// The memory that a pod requests for each CPU without `--memory`. The default limit of a run is far more than most
/// runs need, and requesting it would leave most CPUs of a machine idle.
const USUAL_MEMORY: u64 = 512 << 20;

/// A Job on Kubernetes.
pub(crate) struct Kubernetes<'a> {
    job: Job<'a>,
    image: &'a str,
    /// A path on the nodes, or `CLAIM[/DIRECTORY]`.
    volume: String,
    /// The user and group IDs that own the sweep's directory. Pods run with these IDs, so that they can write there,
    /// and the user can remove their files afterwards.
    owner: (u32, u32),
    /// The name that the Job was given.
    name: String,
}

impl<'a> Kubernetes<'a> {
    /// Prepares the Job. Without a `volume`, the nodes must have the results directory at the same path as this host.
    ///
    /// # Errors
    ///
    /// If the directory of the sweep cannot be read.
    pub(crate) fn new(job: Job<'a>, image: &'a str, volume: Option<&str>) -> Result<Kubernetes<'a>> {
        let directory = fs::metadata(&job.directory.path)?;
        let results = files::directory(files::directory(&job.directory.path));
        let volume = match volume {
            Some(volume) => volume.to_owned(),
            None => results.canonicalize()?.display().to_string(),
        };
        Ok(Kubernetes { job, image, volume, owner: (directory.uid(), directory.gid()), name: String::new() })
    }

    /// The requests and the limits of a pod. A namespace with a quota on one of them rejects a pod that omits it.
    fn resources(&self) -> String {
        let cpus = self.job.cpus;
        let limits = self.job.directory.definition.request.limits;
        let memory = |per_cpu: u64| format!(", memory: {}Mi", per_cpu.div_ceil(1 << 20) * u64::from(cpus));

        let request = memory(limits.memory.and(limits.memory_bytes()).unwrap_or(USUAL_MEMORY));
        // A run must reach its own limit first, since that costs only this run, whereas the kernel kills the whole
        // shard. Each CPU may have a second worker that idles with up to half as much, and the shard needs some too.
        let limit = limits.memory_bytes().map(|bytes| memory(bytes.saturating_mul(2))).unwrap_or_default();
        format!("{{requests: {{cpu: {cpus}{request}}}, limits: {{cpu: {cpus}{limit}}}}}")
    }

    fn kubectl(&self, args: &[&str], input: &str, stop: &Stop) -> Result<String> {
        call(Command::new("kubectl").args(self.job.options).args(args), input, stop)
    }

    /// Runs `kubectl get`, and returns an object or a list. The result is null if there is no such object.
    fn get(&self, args: &[&str], stop: &Stop) -> Result<Value> {
        let answer = self.kubectl(&[&["get", "--output=json", "--ignore-not-found"], args].concat(), "", stop)?;
        if answer.trim().is_empty() {
            return Ok(Value::Null);
        }
        serde_json::from_str(&answer).context("expected JSON from `kubectl get`")
    }

    /// The newest of the Job's pods that also have these labels, and are not being deleted.
    fn newest_pod(&self, labels: &str, fields: &str, stop: &Stop) -> Result<Option<Value>> {
        let by_label = format!("--selector=job-name={}{labels}", self.name);
        let by_field = format!("--field-selector={fields}");
        let pods = self.get(&["pods", &by_label, &by_field], stop)?;
        let pods = items(&pods["items"]).filter(|pod| pod["metadata"]["deletionTimestamp"].is_null());
        Ok(pods.max_by_key(|pod| pod["metadata"]["creationTimestamp"].as_str()).cloned())
    }

    /// Why no pod is running.
    fn why_blocked(&self, stop: &Stop) -> Result<Option<String>> {
        let Some(pod) = self.newest_pod("", "status.phase!=Succeeded", stop)? else {
            return Ok(self.warning(&self.name, stop));
        };
        let status = &pod["status"];
        let waiting = &status["containerStatuses"][0]["state"]["waiting"];
        if waiting["message"].is_string() {
            return Ok(Some(explained(waiting)));
        }
        let unscheduled = items(&status["conditions"]).find(|condition| condition["reason"] == "Unschedulable");
        if let Some(condition) = unscheduled {
            return Ok(Some(explained(condition)));
        }
        if status["phase"] == "Failed" {
            return Ok(self.failure_of(&pod, stop));
        }
        // A volume that cannot be mounted is reported only by an event.
        Ok(self.warning(as_text(&pod["metadata"]["name"]), stop))
    }

    /// The last event of an object, if that is a warning, and the user may read events.
    fn warning(&self, name: &str, stop: &Stop) -> Option<String> {
        let events = self.get(&["events", &format!("--field-selector=involvedObject.name={name}")], stop).ok()?;
        let last = items(&events["items"]).max_by_key(|event| event["lastTimestamp"].as_str())?;
        (last["type"] == "Warning").then(|| explained(last))
    }

    /// Why a pod has failed: the error of `dst` in its log, or else what Kubernetes reports.
    fn failure_of(&self, pod: &Value, stop: &Stop) -> Option<String> {
        let name = as_text(&pod["metadata"]["name"]);
        let log = self.kubectl(&["logs", "--tail=100", name], "", stop).unwrap_or_default();
        if let Some(error) = error_in(&log) {
            return Some(error);
        }

        let status = &pod["status"];
        if status["phase"] != "Failed" {
            return None;
        }
        let container = &status["containerStatuses"][0]["state"]["terminated"];
        let how = match [status, container].into_iter().find(|state| state["message"].is_string()) {
            Some(state) => explained(state),
            None => format!("{}, exit code {}", as_text(&container["reason"]), container["exitCode"]),
        };
        Some(format!("the pod {name} failed: {how}\n{}", tail_of(&log)))
    }
}

impl Engine for Kubernetes<'_> {
    fn job_file(&self) -> String {
        let Kubernetes { job, image, volume, owner: (user, group), .. } = self;
        let sweep = &job.directory.name;
        let tasks = job.shards.len();
        let resources = self.resources();

        // JSON is valid YAML, so `json!` is used to quote arbitrary text.
        let (source, within) = match volume.split_once('/').unwrap_or((volume, "")) {
            ("", _) => (format!("hostPath: {{path: {}, type: Directory}}", json!(volume)), ""),
            (claim, within) => (format!("persistentVolumeClaim: {{claimName: {}}}", json!(claim)), within),
        };
        let within = if within.is_empty() { String::new() } else { format!(", subPath: {}", json!(within)) };

        let mut arguments = job.arguments(job.directory.within(Path::new(MOUNT)).display().to_string());
        arguments.push("$(JOB_COMPLETION_INDEX)".to_owned());
        let image = json!(image);
        let arguments = json!(arguments);
        let deadline = match job.minutes() {
            Some(minutes) => format!("\n      activeDeadlineSeconds: {}", minutes * 60),
            None => String::new(),
        };

        format!(
            "\
apiVersion: batch/v1
kind: Job
metadata:
  generateName: dst-{sweep}-
spec:
  completionMode: Indexed
  completions: {tasks}
  parallelism: {tasks}
  backoffLimitPerIndex: {RETRIES}
  ttlSecondsAfterFinished: 86400
  template:
    spec:
      restartPolicy: Never{deadline}
      automountServiceAccountToken: false
      securityContext: {{runAsUser: {user}, runAsGroup: {group}}}
      containers:
        - name: dst
          image: {image}
          args: {arguments}
          resources: {resources}
          volumeMounts: [{{name: results, mountPath: {MOUNT}{within}}}]
      volumes:
        - name: results
          {source}
"
        )
    }

    fn submit_command(&self) -> String {
        let options: String = self.job.options.iter().map(|word| format!(" {}", text::quoted(word))).collect();
        format!("kubectl{options} create --filename")
    }

    fn submit(&mut self) -> Result<String> {
        let answer = self.kubectl(&["create", "--output=name", "--filename=-"], &self.job_file(), &Stop::default());
        self.name = answer.map_err(submission_error)?.trim().trim_start_matches("job.batch/").to_owned();
        Ok(format!("Kubernetes Job {}", self.name))
    }

    fn status(&mut self, stop: &Stop) -> Result<Status> {
        let job = self.get(&["job", &self.name], stop)?;
        let mut conditions = items(&job["status"]["conditions"]).filter(|condition| condition["status"] == "True");
        if job.is_null() || conditions.any(|condition| ["Complete", "Failed"].contains(&as_text(&condition["type"]))) {
            return Ok(Status::Over);
        }
        Ok(match job["status"]["ready"].as_u64() {
            Some(ready @ 1..) => Status::Running(ready as usize),
            // A queue, such as Kueue, admits a Job by resuming it.
            _ if job["spec"]["suspend"] == true => Status::Queued("suspended".to_owned()),
            _ => Status::Blocked(self.why_blocked(stop)?.unwrap_or_else(|| "no pod is running".to_owned())),
        })
    }

    fn cancel(&self) -> Result<()> {
        // The Job then stays until its pods have ended.
        let args = ["delete", "job", &self.name, "--cascade=foreground", "--wait=false", "--ignore-not-found"];
        self.kubectl(&args, "", &Stop::default()).map(drop)
    }

    fn failure(&self, task: usize) -> Option<String> {
        let index = format!(",batch.kubernetes.io/job-completion-index={task}");
        let stop = &Stop::default();
        match self.newest_pod(&index, "", stop).ok()? {
            Some(pod) => self.failure_of(&pod, stop),
            None => {
                let job = self.get(&["job", &self.name], stop).ok()?;
                job.is_null().then(|| "the Job was deleted".to_owned())
            }
        }
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn as_text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The reason and the message of a state, a condition or an event.
fn explained(state: &Value) -> String {
    format!("{}: {}", as_text(&state["reason"]), as_text(&state["message"]))
}
