//! Tests with fault points. All are ignored, because `reports` runs them and reads their output.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

mod basket;
mod reports;
mod words;

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU8, Ordering};
use std::thread::{sleep, spawn};
use std::time::SystemTime;

use seedbed_test::{Cluster, FaultPoints, FileSystem, Node, Swarm, cancellable};
use serde::{Deserialize, Serialize};

use crate::server::{SECOND, ask, serve};
use basket::*;

fn an_item_outlives_a_compaction(cluster: Cluster, bug: &str, points: FaultPoints) {
    cluster.node_with("basket", bug.to_owned(), basket::serve);
    let mut is_added = false;
    cluster.fault_points(points).blocking_during(|| {
        call("ADD apple")?;
        is_added = true;
        Ok(call("COMPACT")?)
    });
    let items = call("LIST").unwrap();
    assert!(items == "apple" || (items.is_empty() && !is_added), "the basket has `{items}`");
}

fn no_faults() -> FaultPoints {
    FaultPoints::new().crashes(false).bad_links(false).disk_errors(false).cancellations(false)
}

/// Moves a unit between two accounts, with an await in the middle.
async fn transfer(accounts: &Mutex<[u64; 2]>) {
    accounts.lock().unwrap()[0] -= 1;
    tokio::time::sleep(SECOND / 1000).await;
    accounts.lock().unwrap()[1] += 1;
}

async fn transfer_in_a_swarm(cluster: Cluster, swarm: Swarm) {
    cluster.node("a", serve);
    cluster.swarm(swarm);
    let accounts = Mutex::new([20, 0]);
    for _ in 0..20 {
        _ = cancellable(transfer(&accounts)).await;
    }
    assert_eq!(*accounts.lock().unwrap(), [0, 20]);
}

/// Keeps the datagram that came last, and sends it in reply to an empty one.
fn keep_last_datagram() -> io::Result<()> {
    let socket = UdpSocket::bind("0.0.0.0:7000")?;
    let mut last = [0];
    loop {
        if let (0, from) = socket.recv_from(&mut last)? {
            socket.send_to(&last, from)?;
        }
    }
}

fn last_of_two_datagrams(cluster: Cluster, points: FaultPoints) -> io::Result<u8> {
    cluster.node("a", keep_last_datagram);
    let socket = UdpSocket::bind("0.0.0.0:0")?;
    socket.connect("a:7000")?;
    let faults = cluster.fault_points(points);
    socket.send(b"1")?;
    sleep(SECOND);
    socket.send(b"2")?;
    faults.heal();
    socket.send(b"")?;
    let mut last = [0];
    socket.recv(&mut last)?;
    Ok(last[0])
}

/// How the server of a number saves it.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
enum Saving {
    /// An error ends the thread of the request, and nothing else.
    Panics,
    /// That thread also holds a lock, which all later requests need.
    PoisonsLock,
    IgnoresErrors,
    /// It does not sync the directory of the new file.
    OmitsDirectory,
}

/// Stores the byte of a request unless that is 0, and replies with the stored byte, which it keeps in memory too.
fn keep_number(saving: Saving) -> io::Result<()> {
    static LOCK: Mutex<()> = Mutex::new(());
    static NUMBER: AtomicU8 = AtomicU8::new(0);
    let saved = fs::read("/number").unwrap_or_default();
    NUMBER.store(u8::from(saved == [1]), Ordering::SeqCst);
    let save = move |number: u8| {
        let mut file = File::create("/number")?;
        file.write_all(&[number])?;
        file.sync_all()?;
        if saving == Saving::OmitsDirectory { Ok(()) } else { File::open("/")?.sync_all() }
    };

    for mut stream in TcpListener::bind("0.0.0.0:7000")?.incoming().flatten() {
        spawn(move || {
            let _guard = (saving == Saving::PoisonsLock).then(|| LOCK.lock().unwrap());
            let mut request = [0];
            if stream.read_exact(&mut request).is_ok() && request != [0] {
                assert!(save(request[0]).is_ok() || saving == Saving::IgnoresErrors);
                NUMBER.store(request[0], Ordering::SeqCst);
            }
            stream.write_all(&[NUMBER.load(Ordering::SeqCst)])
        });
    }
    Ok(())
}

fn a_number_is_kept(cluster: Cluster, saving: Saving) {
    cluster.node_with("a", saving, keep_number);
    let exchange = |number| {
        let mut stream = TcpStream::connect("a:7000")?;
        stream.write_all(&[number])?;
        let mut reply = [0];
        stream.read_exact(&mut reply).map(|()| reply[0])
    };
    let stored = cluster.fault_points(FaultPoints::new()).blocking_during(|| Ok(exchange(1)?));
    assert!(exchange(0).unwrap() == 1 || stored.is_none(), "the number is lost");
}

ignored! {
    fn unwraps_in_a_client(cluster: Cluster) {
        let write = || Ok(cluster.client("b", || fs::write("/file", "x").unwrap()).blocking_wait()?);
        cluster.fault_points(FaultPoints::new()).blocking_during(write);
    }
    fn breaks_an_assertion_after_an_error(cluster: Cluster) {
        let write = || seedbed_test::always!(fs::write("/file", "x").is_ok(), "as planned");
        cluster.fault_points(FaultPoints::new()).blocking_during(|| Ok(cluster.client("b", write).blocking_wait()?));
    }
    fn has_a_bad_access_after_an_error(cluster: Cluster) {
        let faults = cluster.fault_points(no_faults().disk_errors(true));
        cluster.command("a", Command::new("sh").args(["-c", "echo x > /file || kill -SEGV $$; exec sleep 99"]));
        faults.heal();
    }
    fn adds_a_slow_node(cluster: Cluster) {
        let faults = cluster.fault_points(no_faults().crashes(true));
        let a = cluster.node("a", || {
            sleep(3 * SECOND);
            serve()
        });
        cluster.wait_for_port(a, 7000);
        _ = crate::server::call("a", "count", SECOND / 100);
        faults.heal();
        ask(a, "count").unwrap();
    }
    fn panics_in_one_thread(cluster: Cluster) {
        a_number_is_kept(cluster, Saving::Panics);
    }
    fn poisons_its_lock(cluster: Cluster) {
        a_number_is_kept(cluster, Saving::PoisonsLock);
    }
    fn hides_an_error_in_memory(cluster: Cluster) {
        a_number_is_kept(cluster, Saving::IgnoresErrors);
    }
    fn omits_the_directory(cluster: Cluster) {
        a_number_is_kept(cluster, Saving::OmitsDirectory);
    }
    fn omits_the_directory_on_ext4(cluster: Cluster) {
        cluster.file_system(FileSystem::Ext4);
        a_number_is_kept(cluster, Saving::OmitsDirectory);
    }

    fn is_correct(cluster: Cluster) {
        an_item_outlives_a_compaction(cluster, NO_BUG, FaultPoints::new().read_errors(true));
    }
    fn repeats_retries(cluster: Cluster) {
        an_item_outlives_a_compaction(cluster, REPEATS_RETRIES, no_faults().bad_links(true));
    }
    fn replies_before_sync(cluster: Cluster) {
        an_item_outlives_a_compaction(cluster, REPLIES_BEFORE_SYNC, no_faults().crashes(true));
    }
    fn ignores_write_errors(cluster: Cluster) {
        an_item_outlives_a_compaction(cluster, IGNORES_WRITE_ERRORS, no_faults().disk_errors(true));
    }
    fn ignores_read_errors(cluster: Cluster) {
        an_item_outlives_a_compaction(cluster, IGNORES_READ_ERRORS, no_faults().read_errors(true));
    }
    fn has_no_read_errors_to_ignore(cluster: Cluster) {
        an_item_outlives_a_compaction(cluster, IGNORES_READ_ERRORS, FaultPoints::new());
    }
    fn truncates_early(cluster: Cluster) {
        an_item_outlives_a_compaction(cluster, TRUNCATES_EARLY, no_faults().crashes(true));
    }
    fn cannot_restart(cluster: Cluster) {
        an_item_outlives_a_compaction(cluster, REFUSES_LEFTOVERS, no_faults().disk_errors(true));
    }
    fn has_no_point(cluster: Cluster) {
        an_item_outlives_a_compaction(cluster, NO_BUG, no_faults());
    }
    fn trusts_the_order_of_datagrams(cluster: Cluster) {
        assert_eq!(last_of_two_datagrams(cluster, no_faults().bad_links(true)).unwrap(), b'2');
    }
    fn bounds_the_delay(cluster: Cluster) {
        let points = no_faults().bad_links(true).delay(SECOND / 2);
        assert_eq!(last_of_two_datagrams(cluster, points).unwrap(), b'2');
    }

    async fn is_not_cancel_safe(cluster: Cluster) {
        let accounts = Mutex::new([1, 0]);
        let faults = cluster.fault_points(FaultPoints::new());
        faults.during(async { Ok(cancellable(transfer(&accounts)).await?) }).await;
        assert_eq!(accounts.lock().unwrap().iter().sum::<u64>(), 1);
    }
    async fn is_cancelled_by_a_swarm(cluster: Cluster) {
        transfer_in_a_swarm(cluster, Swarm::new()).await;
    }
    async fn is_hardly_disturbed(cluster: Cluster) {
        transfer_in_a_swarm(cluster, Swarm::new().cancellations(false)).await;
    }

    // Each of the four messages can be lost in two ways, and late in two ways. The counter would show a power loss.
    fn has_two_parts_and_spares_its_node(cluster: Cluster) {
        let a = cluster.node("a", serve);
        ask(a, "count").unwrap();
        cluster.end_setup();
        for _ in 0..2 {
            cluster.fault_points(FaultPoints::new().spare(a)).blocking_during(|| Ok(ask(a, "write x")?));
        }
        assert_eq!(ask(a, "count").unwrap(), "2");
    }
    // The same two messages as in one of those parts, and no power loss of the client.
    fn has_a_client(cluster: Cluster) {
        let a = cluster.node("a", serve);
        let faults = cluster.fault_points(FaultPoints::new().spare(a));
        let client = cluster.client("b", || crate::server::call("a", "count", SECOND).is_ok());
        client.blocking_wait().unwrap();
        faults.heal();
    }
    // The test stops its node whether or not a fault point has done so.
    fn kills_its_node(cluster: Cluster) {
        let a = cluster.node("a", serve);
        let faults = cluster.fault_points(no_faults().crashes(true));
        _ = crate::server::call("a", "count", SECOND / 100);
        cluster.kill(a).heal();
        faults.heal();
    }
    // Each round opens and writes the file.
    fn is_large(cluster: Cluster) {
        let rounds = || Ok((0..101).try_for_each(|_| fs::write("file", "x"))?);
        cluster.fault_points(FaultPoints::new()).blocking_during(rounds);
    }
    fn fails_without_a_fault(cluster: Cluster) {
        let a = cluster.node("a", serve);
        cluster.fault_points(FaultPoints::new()).blocking_during(|| Ok(ask(a, "dance")?));
    }
    fn nests_parts(cluster: Cluster) {
        cluster.fault_points(FaultPoints::new().spare(Node::CLIENT));
        cluster.fault_points(FaultPoints::new());
    }

    fn shares_its_setup(cluster: Cluster) {
        let a = cluster.node("a", serve);
        ask(a, "count").unwrap();
        println!("before the mark: {:?}", SystemTime::now());
        cluster.end_setup();
        cluster.swarm(Swarm::new().timeout(SECOND / 10));
        sleep(SECOND);
        _ = ask(a, "count");
        println!("after the mark: {:?}", SystemTime::now());
    }
}
