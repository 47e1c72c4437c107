//! Validation of a rule's `do`: weights, targets, and the arguments of each fault and nemesis.

use std::ops::Range;

use seedbed_core::api::net::LinkConfig;
use seedbed_core::base::{Offset, Time};
use seedbed_core::devices::disk::{DiskConfig, DiskPatch};
use seedbed_core::fault::MessageFault;
use seedbed_core::fault::{Fault, MAX_DRIFT_PPM, MIN_DRIFT_PPM, Nemesis};
use seedbed_core::observation::errnos::errnos_of;

use super::Validator;
use crate::scenario::action::{Action, Weighted, What};
use crate::scenario::fault_rule::{Every, FaultRule};
use crate::scenario::locate::Item;
use crate::scenario::target::{Target, Targets};

impl Validator<'_> {
    pub(super) fn check_action(&mut self, rule: &FaultRule) {
        let span = rule.what.span();
        if let Action::OneOf(choices) = rule.what.get_ref() {
            self.check_weights(choices, span.clone());
        }

        for what in rule.what.get_ref().all() {
            for targets in what.targets() {
                if rule.when.is_none()
                    && let Some(target) = targets.mentions(&Target::This)
                {
                    let help = "`self` is the node on which `when` has matched";
                    let place = self.span_of(target, &span);
                    self.report("`self` without `when`", place, "there is no triggering node", help);
                }
                if self.plan.frozen().is_none() {
                    self.check_not_empty(targets, self.places.of_item(Item::Key(what.name()), &span));
                }
            }
            match what {
                What::Fault(Fault::Message(fault)) => self.check_message(*fault, rule, &span),
                What::Fault(Fault::Errno(errno)) => self.check_errno(errno, rule, &span),
                What::Fault(fault) => self.check_fault(fault, &span),
                What::Nemesis(nemesis) => self.check_nemesis(nemesis, rule, &span),
            }
        }
    }

    fn check_weights(&mut self, choices: &[Weighted], span: Range<usize>) {
        let total = choices.iter().try_fold(0u64, |total, choice| total.checked_add(choice.weight));
        match total {
            Some(0) if choices.is_empty() => {
                self.report("`one_of` has nothing to choose from", span, "expected at least one fault", "");
            }
            Some(0) => self.report("all weights are zero", span, "no alternative can be drawn", ""),
            Some(_) => {}
            None => self.report("the weights are too large", span, "their sum overflows", ""),
        }
    }

    fn check_message(&mut self, fault: MessageFault, rule: &FaultRule, within: &Range<usize>) {
        let key = self.places.of_item(Item::Key("message"), within);
        if rule.when.as_ref().is_none_or(|when| when.get_ref().message().is_none()) {
            let help = "it acts on the message that triggers the rule, for example: when = { sent = \"Vote\" }";
            self.report("`message` without a message", key, "expected `sent` or `delivered` in `when`", help);
        } else if rule.delay > Time::ZERO {
            let help = "remove `delay`; `for` says how long the message or its copy is held back";
            self.report("`message` with `delay`", key, "the message is gone by then", help);
        } else if let MessageFault::Status(status @ (..400 | 600..)) = fault {
            let title = format!("expected a status from 400 to 599, found {status}");
            self.report(&title, key, "this is no error of HTTP", "a proxy usually answers with 502, 503 or 504");
        }
    }

    fn check_errno(&mut self, errno: &str, rule: &FaultRule, within: &Range<usize>) {
        let key = self.places.of_item(Item::Key("errno"), within);
        let Some(call) = rule.when.as_ref().and_then(|when| when.get_ref().syscall_entry.as_ref()) else {
            let help = "it fails the call that triggers the rule, for example: when = { syscall_entry = \"rename\" }";
            self.report("`errno` without a system call", key, "expected `syscall_entry` in `when`", help);
            return;
        };

        let possible = errnos_of(call, &|_| true);
        if rule.delay > Time::ZERO {
            self.report("`errno` with `delay`", key, "the call has returned by then", "remove `delay`");
        } else if !possible.contains(&errno) {
            let label = match possible[..] {
                [] => "expected a call that can fail, such as `open`, `write` or `connect`".to_owned(),
                _ => format!("expected one of {}", possible.join(", ")),
            };
            let help = "choose an error that Linux could return there to a correct program";
            self.report(format!("`errno` cannot fail `{call}` with `{errno}`"), key, label, help);
        }
    }

    fn check_nemesis(&mut self, nemesis: &Nemesis<Targets>, rule: &FaultRule, within: &Range<usize>) {
        let key = |key| self.places.of_item(Item::Key(key), within);
        self.forbid_rest(nemesis.name(), vec![nemesis.nodes()], within);
        if rule.lasts == Some(Every::Forever) {
            let help = "only a single fault can last forever, such as `crash`, `isolate` or `partition`";
            self.report(format!("`{}` forever", nemesis.name()), key(nemesis.name()), "expected a single fault", help);
        } else if rule.lasts.is_some() && !nemesis.takes_time() {
            let title = format!("`for` with a rolling `{}`", nemesis.name());
            self.report(title, key(nemesis.name()), "it ends after its last node", "remove `for`");
        }

        match nemesis {
            Nemesis::CrashLoop { up, down, rolling: false, .. } => {
                for (name, time) in [("up", *up), ("down", *down)] {
                    if time.nanos() == 0 {
                        self.report(format!("`{name}` is zero"), key(name), "expected a duration above zero", "");
                    }
                    self.check_within_a_year(name, time, key(name));
                }

                let mut lasts = self.plan.run.main;
                if let Some(given) = &rule.lasts {
                    let (_, longest) = given.ends();
                    lasts = lasts.min(longest);
                }
                let period_ns = up.nanos().saturating_add(down.nanos());
                let help = "increase `up` or `down`";
                if period_ns > 0 {
                    self.check_frequency(Time::from_nanos(period_ns), lasts, key("up"), help);
                }
            }
            Nemesis::CrashLoop { up, down, rolling: true, .. } => {
                self.check_within_a_year("down", *down, key("down"));
                self.check_within_a_year("up", *up, key("up"));
            }
            Nemesis::Swizzle(_) if rule.lasts.is_none() => {
                let help = "specify the time from the first clog to the last release, for example: for = \"4s\"";
                self.report("`swizzle` without `for`", key("swizzle"), "needs a duration", help);
            }
            _ => {}
        }
    }

    fn check_fault(&mut self, fault: &Fault<Targets>, within: &Range<usize>) {
        let key = |key| self.places.of_item(Item::Key(key), within);
        if let Fault::Partition { groups, .. } = fault {
            self.check_partition(groups, key("groups"), within);
        } else {
            self.forbid_rest(fault.name(), fault.targets(), within);
        }

        match fault {
            Fault::Link { set, .. } => {
                if let Some(problem) = LinkConfig::default().patched(set).problem() {
                    self.report(problem.title, key(problem.key), problem.expected, "");
                }
            }
            Fault::Disk { set, files, .. } => self.check_disk(set, files.is_some(), within),
            Fault::BitRot { sectors, files, .. } | Fault::BadSectors { sectors, files, .. } => {
                if *sectors == 0 {
                    let help = "omit it to affect one sector";
                    self.report("`sectors` is zero", key("sectors"), "expected at least 1", help);
                }
                if files.is_empty() {
                    let help = "omit it to affect all files, or use * to match any characters: \"wal/*\"";
                    self.report("`files` is empty", key("files"), "expected a path", help);
                }
            }
            Fault::WipeDirectory(wipe) if wipe.directory.is_empty() => {
                let help = "name a directory, or let the seed choose one with \"*\"";
                self.report("`directory` is empty", key("directory"), "expected a path", help);
            }
            Fault::Reconfigure { with, .. } if with.contains_key("name") => {
                self.report("a node cannot change to another system", key("with"), "`name` is not allowed here", "");
            }
            Fault::Clock { offset, drift_ppm, .. } => self.check_clock(*offset, *drift_ppm, within),
            Fault::Action { name, .. } if name.is_empty() => {
                self.report("the action has no name", key("name"), "expected one of the system's actions", "");
            }
            Fault::Failpoints(points) if points.is_empty() => {
                let help = "name a failpoint, or use * to match any characters: \"kv.*\"";
                self.report("no failpoint is specified", key("failpoints"), "expected a name", help);
            }
            Fault::Load(factor) if !(0.001..=1000.0).contains(factor) || *factor == 1.0 => {
                let label = "expected a factor from 0.001 to 1000, other than 1";
                self.report(
                    format!("`load` is {factor}"),
                    key("load"),
                    label,
                    "5 makes requests arrive five times as often",
                );
            }
            Fault::SlowCpu { poll, .. } => self.check_within_a_year("poll", *poll, key("poll")),
            _ => {}
        }
    }

    fn check_disk(&mut self, set: &DiskPatch, has_files: bool, within: &Range<usize>) {
        let key = |key| self.places.of_item(Item::Key(key), within);
        let DiskPatch { iops, bandwidth, capacity, atomic, .. } = *set;
        let is_of_device = iops.is_some() || bandwidth.is_some() || capacity.is_some() || atomic.is_some();
        if *set == DiskPatch::default() {
            let help = "specify the settings to change, for example: set = { sync_error = 0.1 }";
            self.report("`disk` changes nothing", key("set"), "expected a property of a disk", help);
        } else if has_files && is_of_device {
            let help = "set `iops`, `bandwidth`, `capacity` and `atomic` in a fault without `files`";
            self.report("`files` with a setting of the whole disk", key("files"), "not allowed here", help);
        } else if let Some(problem) = DiskConfig::default().patched(set).problem() {
            self.report(problem.title, key(problem.key), problem.expected, "");
        }
    }

    fn check_clock(&mut self, offset: Offset, drift_ppm: i64, within: &Range<usize>) {
        let key = |key| self.places.of_item(Item::Key(key), within);
        if offset.is_zero() && drift_ppm == 0 {
            self.report("`clock` changes nothing", key("clock"), "expected `offset` or `drift_ppm`", "");
        } else if !(MIN_DRIFT_PPM..=MAX_DRIFT_PPM).contains(&drift_ppm) {
            let label = format!("expected {MIN_DRIFT_PPM} to {MAX_DRIFT_PPM} ppm");
            let help = "real clocks drift by less than 500 ppm; the limits correspond to half and double speed";
            self.report(format!("`drift_ppm` is {drift_ppm}"), key("drift_ppm"), label, help);
        }
    }

    fn forbid_rest(&mut self, fault: &str, targets: Vec<&Targets>, within: &Range<usize>) {
        if let Some(rest) = targets.into_iter().find_map(|targets| targets.mentions(&Target::Rest)) {
            let help = "`rest` is allowed only in a partition, where it means the nodes that are in no other group";
            self.report(format!("`rest` in the fault `{fault}`"), self.span_of(rest, within), "expected nodes", help);
        }
    }

    fn check_partition(&mut self, groups: &[Targets], key: Range<usize>, within: &Range<usize>) {
        let (earlier, last) = groups.split_at(groups.len().saturating_sub(1));
        if groups.len() < 2 && self.plan.frozen().is_none() {
            let help = "the second group can be \"rest\": groups = [[\"primary\"], [\"rest\"]]";
            self.report("a partition with one side", key, "expected at least two groups", help);
        }
        if let Some(rest) = earlier.iter().find_map(|group| group.mentions(&Target::Rest)) {
            let help = "`rest` means all nodes that are not in an earlier group";
            self.report("`rest` before the last group", self.span_of(rest, within), "put it last", help);
        }
        if last.iter().any(|group| group.0.contains(&Target::All)) {
            let help = "write \"rest\" for all nodes that are not in an earlier group";
            self.report("`all` as one side", self.span_of(&Target::All, within), "includes the other sides", help);
        }
    }
}
