//! A server. The view makes it primary, backup or idle.
//!
//! The primary executes one operation at a time, under a lock: forward to the backup, wait for the confirmation, apply,
//! answer. A transfer of the whole state to a new backup takes the same lock, so no operation overtakes the transfer.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use kit::session::Seen;
use seedbed::models::{KvOp, KvRet};
use seedbed::rpc::{CallOptions, Responder};
use seedbed::sync::{Mutex, Notify};
use seedbed::{Addr, always, node, observe, planted, reachable, rpc, select, sometimes, task, time};

use crate::Params;
use crate::events::{Applied, BackingOff, BecamePrimary, Completed, Synced};
use crate::messages::{Answer, Call, PORT, Service, Stamp, VIEW_PORT, ViewRequest, ViewService};
use crate::notes::{Has, Received, Registered, Sent};
use crate::store::{Request, Store};
use crate::view::{FAILURE_TIMEOUT, PING, Server as ServerId, View};

/// The timeout of one attempt to reach the backup. After each attempt the primary checks the view again.
const ATTEMPT: Duration = Duration::from_millis(100);
/// The interval of retransmissions within an attempt.
const RETRY: Duration = Duration::from_millis(30);

struct Server {
    me: ServerId,
    view: Cell<View>,
    store: RefCell<Store>,
    /// Whether `store` has the service's state: true for the first primary, and after a transfer.
    initialised: Cell<bool>,
    /// On a backup: the last view in which the server received the state.
    synced: Cell<u64>,
    /// On a primary: the last view whose backup has received the state.
    transferred: Cell<u64>,
    /// Serialises operations and state transfers.
    op_lock: Mutex<()>,
    /// Triggers a ping before the next interval, because there may be a newer view.
    ping_now: Notify,
}

/// The boot function of a server's node.
pub async fn boot(_: Rc<Params>) {
    let server = Rc::new(Server {
        me: ServerId { node: node::this(), incarnation: register().await },
        view: Cell::default(),
        store: RefCell::default(),
        initialised: Cell::new(false),
        synced: Cell::new(0),
        transferred: Cell::new(0),
        op_lock: Mutex::new(()),
        ping_now: Notify::new(),
    });
    task::spawn(server.clone().send_pings());
    let mut calls = rpc::Server::<Service>::bind(PORT).expect("nobody else binds the port");
    loop {
        let call = calls.recv().await;
        match call.request {
            Call::Execute(request) => {
                task::spawn(server.clone().execute(request, call.responder));
            }
            Call::Forward { view, index, request } => {
                call.responder.send(&server.accept_forward(view, index, &request));
            }
            Call::Transfer { view, store } => call.responder.send(&server.accept_transfer(view, store)),
        }
    }
}

fn view_service() -> Addr {
    node::lookup("view-0").expect("there is a view service").port(VIEW_PORT)
}

/// Asks the view service for this boot's incarnation. A counter on the server's own disk could be lost and start again,
/// and the server would then pass for one that has the data.
async fn register() -> u32 {
    let request = ViewRequest::Register { node: node::this(), boot: node::boot_id() };
    let options = CallOptions::timeout(FAILURE_TIMEOUT).retry(RETRY);
    loop {
        if let Ok(reply) = rpc::call::<ViewService>(view_service(), &request, options).await {
            seedbed::event::note(Registered(reply.last_incarnation));
            return reply.last_incarnation;
        }
    }
}

async fn back_off(view: View) {
    observe!(BackingOff { number: view.number });
    time::sleep(RETRY).await;
}

impl Server {
    // ---- views ------------------------------------------------------------------------------------------------

    async fn send_pings(self: Rc<Self>) {
        let service = view_service();
        let mut tick = time::interval(PING);
        tick.set_missed_tick_behavior(time::MissedTickBehavior::Delay);
        let mut echo: Option<Stamp> = None;
        loop {
            select! {
                _ = tick.tick() => {}
                () = self.ping_now.notified() => {}
            }
            let ping = ViewRequest::Ping {
                server: self.me,
                number: self.view.get().number,
                ready: self.backup_is_ready(),
                echo,
            };
            match rpc::call::<ViewService>(service, &ping, CallOptions::timeout(PING).retry(RETRY)).await {
                Ok(reply) => {
                    echo = Some(reply.stamp);
                    self.adopt(reply.view);
                }
                Err(_) => reachable!("pb: a ping times out"),
            }
        }
    }

    /// Whether the present view has a backup with the state.
    fn backup_is_ready(&self) -> bool {
        let view = self.view.get();
        if planted!("pb.ready-before-transfer") {
            return view.backup.is_some();
        }
        view.backup.is_some() && self.transferred.get() == view.number
    }

    fn adopt(self: &Rc<Self>, view: View) {
        if view.number <= self.view.get().number {
            return;
        }
        let was_primary = self.view.get().is_primary(self.me);
        self.view.set(view);
        sometimes!(was_primary && !view.is_primary(self.me), "pb: a primary learns that it was deposed");
        if view.is_primary(self.me) {
            // The primary of view 1 starts with an empty state; every later primary was a backup with the state.
            self.initialised.set(self.initialised.get() || view.number == 1);
            if !was_primary {
                observe!(BecamePrimary { view: view.number, initialised: self.initialised.get() });
            }
            if view.backup.is_some() {
                task::spawn(self.clone().transfer(view));
            }
        }
    }

    /// Transfers the state to the view's backup, and blocks operations meanwhile.
    async fn transfer(self: Rc<Self>, view: View) {
        if planted!("pb.transfer-beside-operations") {
            return self.send_until_transferred(view).await;
        }
        let _op_lock = self.op_lock.lock().await;
        self.send_until_transferred(view).await;
    }

    async fn send_until_transferred(&self, view: View) {
        while self.view.get() == view && self.transferred.get() < view.number {
            self.send_state(view).await;
        }
    }

    /// Makes one attempt to send the whole state to the view's backup.
    async fn send_state(&self, view: View) {
        let Some(backup) = view.backup else { return };
        let mut store = self.store.borrow().clone();
        seedbed::event::note(Sent { view: view.number, store: store.clone() });
        if planted!("pb.transfer-without-sessions") {
            store.forget_sessions();
        }
        if self.ask(backup, &Call::Transfer { view: view.number, store }).await == Some(Answer::Accepted) {
            self.transferred.set(self.transferred.get().max(view.number));
            // The next ping declares the backup ready.
            self.ping_now.notify_one();
        } else {
            back_off(view).await;
        }
    }

    async fn ask(&self, backup: ServerId, call: &Call) -> Option<Answer> {
        let options = CallOptions::timeout(ATTEMPT).retry(RETRY);
        let answer = rpc::call::<Service>(backup.node.port(PORT), call, options).await.ok();
        let is_transfer = matches!(call, Call::Transfer { .. });
        sometimes!(answer.is_none() && is_transfer, "pb: a state transfer times out");
        sometimes!(answer.is_none() && !is_transfer, "pb: a forwarded operation times out");
        answer
    }

    // ---- as primary -------------------------------------------------------------------------------------------

    async fn execute(self: Rc<Self>, request: Request, responder: Responder<Service>) {
        if let KvOp::Get { key } = &request.op
            && planted!("pb.stale-read")
            && self.view.get().is_primary(self.me)
        {
            return responder.send(&Answer::Done(self.store.borrow().peek(key)));
        }
        let answer = self.run_exclusively(&request).await;
        if let Some(answer) = answer {
            responder.send(&answer);
        }
    }

    async fn run_exclusively(&self, request: &Request) -> Option<Answer> {
        if planted!("pb.operations-side-by-side") {
            return self.run(request).await;
        }
        let _op_lock = self.op_lock.lock().await;
        self.run(request).await
    }

    /// Executes a request once the backup has confirmed it. `None` for an outdated request of a session that has moved
    /// on.
    async fn run(&self, request: &Request) -> Option<Answer> {
        loop {
            let view = self.view.get();
            let mut serves = view.is_primary(self.me);
            if view.is_backup(self.me) && planted!("pb.backup-serves") {
                serves = true;
            }
            if !serves || !self.initialised.get() {
                return Some(Answer::NotPrimary);
            }
            // The first two views only bring in the first primary and its backup.
            if view.number > 2 && !matches!(request.op, KvOp::Get { .. }) && planted!("pb.read-only-after-failover") {
                return Some(Answer::NotPrimary);
            }
            match self.store.borrow().seen(request) {
                Seen::New => {}
                Seen::Answered(answer) => {
                    sometimes!(true, "pb: a retry is answered from the table");
                    return Some(Answer::Done(answer.clone()));
                }
                Seen::Stale => {
                    sometimes!(true, "pb: a request arrives after the next one of its session");
                    return None;
                }
            }
            let confirmed = match view.backup.filter(|_| view.is_primary(self.me)) {
                None => true,
                Some(_) if self.transferred.get() < view.number && planted!("pb.transfer-beside-operations") => true,
                Some(_) if self.transferred.get() < view.number => {
                    // The view began while this operation held the lock, and the transfer waits for the lock.
                    sometimes!(true, "pb: an operation transfers the state to a new backup");
                    self.send_state(view).await;
                    continue;
                }
                Some(backup) => self.forward(view, backup, request).await,
            };
            if confirmed {
                let answer = self.apply(view.number, request, true);
                observe!(Completed { view: view.number });
                return Some(Answer::Done(answer));
            }
            sometimes!(true, "pb: a primary cannot reach its backup");
            self.ping_now.notify_one();
            back_off(view).await;
        }
    }

    async fn forward(&self, view: View, backup: ServerId, request: &Request) -> bool {
        let index = self.store.borrow().applied() + 1;
        let call = Call::Forward { view: view.number, index, request: request.clone() };
        if planted!("pb.no-backup-ack") {
            let _ = rpc::send::<Service>(backup.node.port(PORT), &call);
            return true;
        }
        self.ask(backup, &call).await == Some(Answer::Accepted)
    }

    fn apply(&self, view: u64, request: &Request, confirmed: bool) -> KvRet {
        let mut store = self.store.borrow_mut();
        let answer = store.apply(request);
        observe!(Applied { view, index: store.applied(), digest: store.digest(), confirmed });
        seedbed::event::note(Has { index: store.applied(), id: Some(request.id) });
        answer
    }

    // ---- as backup --------------------------------------------------------------------------------------------

    /// Whether this server is the backup of `view`. A newer view than the server's own triggers a ping.
    fn is_backup_in(&self, view: u64) -> bool {
        if view > self.view.get().number {
            self.ping_now.notify_one();
        }
        self.view.get().number == view && self.view.get().is_backup(self.me)
    }

    fn accept_forward(&self, view: u64, index: u64, request: &Request) -> Answer {
        if !self.is_backup_in(view) || self.synced.get() != view {
            sometimes!(view < self.view.get().number, "pb: a deposed primary is refused");
            return Answer::Refused;
        }
        let applied = self.store.borrow().applied();
        sometimes!(index <= applied, "pb: a backup gets an operation again");
        if index > applied {
            always!(
                index == applied + 1,
                "pb.backup-misses-nothing",
                index = applied + 1,
                index,
                "operation {index} came after {applied}"
            );
            self.apply(view, request, false);
        }
        Answer::Accepted
    }

    fn accept_transfer(&self, view: u64, store: Store) -> Answer {
        if !self.is_backup_in(view) {
            return Answer::Refused;
        }
        sometimes!(self.synced.get() == view, "pb: a backup gets the state again");
        // A duplicate of the state must not overwrite operations forwarded since.
        if self.synced.get() != view {
            *self.store.borrow_mut() = store;
            self.synced.set(view);
            self.initialised.set(true);
            seedbed::event::note(Received { view, store: self.store.borrow().clone() });
            observe!(Synced { view });
            let index = self.store.borrow().applied();
            seedbed::event::note(Has { index, id: None });
        }
        Answer::Accepted
    }
}
