//! A correct server for every model, and the histories that concurrent clients get from it.
//!
//! The server has the keys 0 and 1, and performs one operation at a time. Each operation is invoked a random time
//! before its effect, and completes a random time after it, so that operations overlap.

use super::*;

/// The initial balance of both accounts.
pub(super) const BALANCE: i64 = 6;

/// Each key holds a list of numbers. These are the elements of a collection, the additions to a counter, the transfers
/// from an account, the parts of a string, the one value of a register, or the owner of a lock.
pub(super) type State = [Vec<i64>; 2];

/// Performs a step, and returns its result. Returns `None` if it would block.
pub(super) fn apply(model: Model, state: &mut State, step: &Step) -> Option<Found> {
    if would_block(state, step) {
        return None;
    }
    let found = result(model, state, step);
    // The result `false` says that the condition of the step does not hold.
    if found != Found::Flag(false) {
        update(&mut state[step.key], step);
    }
    Some(found)
}

fn would_block(state: &State, step: &Step) -> bool {
    match step.f {
        "acquire" => !state[step.key].is_empty(),
        "transfer" => step.value > balance(state, step.key),
        _ => false,
    }
}

fn balance(state: &State, account: usize) -> i64 {
    let sent: i64 = state[account].iter().sum();
    let received: i64 = state[1 - account].iter().sum();
    BALANCE + received - sent
}

/// The numbers of all keys, each with its key.
fn scan(state: &State) -> Vec<(i64, i64)> {
    let mut pairs = Vec::new();
    for (key, items) in (0..).zip(state) {
        pairs.extend(items.iter().map(|item| (key, *item)));
    }
    pairs
}

/// The result of a step, given the state before it. `other` is the second argument of the step: the expected value of
/// a compare-and-set, or the first offset of a poll. Offsets and the indexes of a log start at 1.
fn result(model: Model, state: &State, step: &Step) -> Found {
    let Step { f, key, value, other, .. } = *step;
    let items = &state[key];
    match (f, model) {
        ("read", Model::Bank) => Found::Pairs(vec![(0, balance(state, 0)), (1, balance(state, 1))]),
        ("read" | "fetch-add", Model::Counter) => Found::Number(items.iter().sum()),
        ("read", Model::Log) => Found::Number(items.len() as i64),
        ("append", Model::Log) | ("send", _) => Found::Number(items.len() as i64 + 1),
        ("read", Model::Set) => Found::Many(BTreeSet::from_iter(items.clone()).into_iter().collect()),
        ("read" | "r", Model::List | Model::ListAppend) | ("get" | "drain", _) => Found::Many(items.clone()),
        ("read" | "r" | "pop", _) => Found::Maybe(items.last().copied()),
        ("dequeue", _) => Found::Maybe(items.first().copied()),
        ("scan", _) => Found::Pairs(scan(state)),
        ("poll", _) => Found::Pairs((1..).zip(items.clone()).filter(|(offset, _)| *offset >= other).collect()),
        // The server ignores commits, which is legal because a listing may be stale.
        ("list-committed-offsets", _) => Found::Number(0),
        ("cas", _) => Found::Flag(*items == [other]),
        ("contains", _) => Found::Flag(items.contains(&value)),
        ("delete", _) => Found::Flag(!items.is_empty()),
        ("try-acquire", _) => Found::Flag(items.is_empty()),
        ("release", _) => Found::Flag(*items == [value]),
        _ => Found::Done,
    }
}

/// Applies the effect of a step to the numbers of its key.
fn update(items: &mut Vec<i64>, step: &Step) {
    let Step { f, value, other, .. } = *step;
    match f {
        "write" | "w" | "put" | "cas" | "acquire" | "try-acquire" => *items = vec![value],
        "add" | "fetch-add" | "append" | "enqueue" | "send" | "transfer" => items.push(value),
        "insert" => items.insert(items.len().min(other as usize), value),
        "remove" => items.retain(|item| *item != value),
        "delete" | "release" | "drain" => items.clear(),
        "pop" => {
            items.pop();
        }
        "dequeue" if !items.is_empty() => {
            items.remove(0);
        }
        _ => {}
    }
}

/// The functions of a model. The first one serves for the final reads, and a repeated one is drawn more often.
fn functions(Case { model, level }: &Case) -> &'static [&'static str] {
    match model {
        Model::ListAppend => &["r", "append", "append", "scan"],
        Model::RwRegister | Model::MultiRegister => &["r", "w"],
        Model::Register => &["read", "write", "cas"],
        Model::Kv => &["get", "put", "append"],
        Model::Store => &["get", "put", "append", "cas", "delete", "scan"],
        Model::Counter | Model::Set if level.is_some() => &["read", "add", "add"],
        Model::Counter => &["read", "add", "fetch-add"],
        Model::Set => &["read", "add", "add", "add", "remove", "contains"],
        Model::List => &["read", "append", "insert", "pop"],
        Model::Queue => &["drain", "enqueue", "enqueue", "enqueue", "dequeue", "dequeue"],
        Model::Lock => &["try-acquire", "acquire", "release"],
        Model::Log => &["read", "append"],
        Model::Bank => &["read", "transfer", "transfer"],
        Model::Kafka => &["poll", "send", "send", "send", "commit-offsets", "list-committed-offsets"],
        Model::GSet | Model::PnCounter | Model::Echo | Model::UniqueIds => unreachable!("{model} has no case"),
    }
}

/// A strictly serializable history, which is correct at every level. It ends with final reads.
pub(super) fn history(case: &Case, draws: &mut Draws) -> Vec<Op> {
    // The references try all orders, so a history must be short, all the more if its operations have several steps.
    let has_transactions = case.model.is_transactional() || case.model == Model::MultiRegister;
    let ordinary = 2 + draws.below(if has_transactions { 2 } else { 4 });
    let finals = if has_transactions { 1 } else { 2 };
    let keys = 1 + draws.below(2);

    let mut generator = Generator { case, draws, has_transactions, keys, state: State::default(), step_count: 0 };
    let mut history = Vec::new();
    for nth in 0..ordinary + finals {
        history.push(generator.operation(nth, nth >= ordinary));
    }
    history
}

/// The outcomes from which an ordinary operation draws.
const ENDS: [End; 8] = [End::Ok, End::Ok, End::Ok, End::Ok, End::Ok, End::Fail, End::Info, End::Open];

/// The amounts that are added to a counter.
const AMOUNTS: [i64; 4] = [1, 2, 5, -3];

/// The time between the effects of two operations.
const TICK: usize = 10;

struct Generator<'a> {
    case: &'a Case,
    draws: &'a mut Draws,
    has_transactions: bool,
    /// The number of keys that the history uses.
    keys: usize,
    state: State,
    /// The number of steps so far, which serves as a unique value.
    step_count: i64,
}

impl Generator<'_> {
    fn operation(&mut self, nth: usize, is_final: bool) -> Op {
        // A final transaction reads both keys. The other transactions have two and three steps in turn.
        let length = if !self.has_transactions {
            1
        } else if is_final {
            2
        } else {
            2 + nth % 2
        };
        let mut steps = Vec::new();
        for index in 0..length {
            steps.push(self.step(nth + index, is_final));
        }

        let wanted_end = if is_final { End::Ok } else { ENDS[self.draws.below(ENDS.len())] };
        let end = self.perform(&mut steps, wanted_end);

        // The final reads come after a pause and are shorter, so that they overlap no ordinary operation.
        let effect = if is_final { (nth + 5) * TICK } else { (nth + 2) * TICK };
        let max_latency = if is_final { 8 } else { 15 };
        let process = self.draws.below(2);
        let invoked = effect - 1 - self.draws.below(max_latency);
        let ended = effect + self.draws.below(max_latency);
        Op { process, invoked, ended, end, steps, is_final }
    }

    /// Draws a step, without its result. Final reads take the keys in turn, by their `position`.
    fn step(&mut self, position: usize, is_final: bool) -> Step {
        self.step_count += 1;
        // Some checkers need unique values. The other models get few values, so that their operations conflict.
        let value = match self.case.model {
            Model::ListAppend | Model::RwRegister | Model::Kafka => self.step_count,
            Model::Counter => AMOUNTS[self.draws.below(AMOUNTS.len())],
            _ => 1 + self.draws.below(3) as i64,
        };

        let functions = functions(self.case);
        let f = if is_final { functions[0] } else { functions[self.draws.below(functions.len())] };
        let key = if is_final { position } else { self.draws.below(2) };
        let other = self.draws.below(3) as i64;
        Step { f, key: key % self.keys, value, other, found: Found::Done }
    }

    /// Performs an operation, and fills in its results. Returns its outcome, which is `end` unless a step would block.
    fn perform(&mut self, steps: &mut [Step], mut end: End) -> End {
        let mut after = self.state.clone();
        for step in steps {
            match apply(self.case.model, &mut after, step) {
                Some(found) => step.found = found,
                None => end = End::Fail,
            }
        }

        let takes_effect = match end {
            End::Ok => true,
            End::Fail => false,
            End::Info | End::Open => self.draws.below(2) == 0,
        };
        if takes_effect {
            self.state = after;
        }
        end
    }
}
