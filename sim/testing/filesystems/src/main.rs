//! Prints what a real file system holds after losses of power. It needs root, loop devices and `/dev/fuse`.
//!
//! `recorder ext4 0..200` draws a sequence of calls from each of these seeds. `recorder ext4 'unlink a; fsync d'` runs
//! the one given.

#[path = "../../../seedbed/tests/it/fs/recorded/calls.rs"]
#[allow(dead_code, reason = "the program `subject` uses the rest")]
mod calls;
mod device;
mod power;
mod sequence;
mod tree;

use anyhow::{Result, bail};
use fastrand::Rng;

use device::{Device, Image};

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let Some((file_system, jobs)) = arguments.split_first() else {
        bail!("expected a file system, then ranges of seeds or sequences, such as: ext4 0..200 'unlink a; fsync d'");
    };
    let device = Device::new(file_system)?;
    for job in jobs {
        if let Some((from, to)) = job.split_once("..") {
            for mut rng in (from.parse()?..to.parse()?).map(Rng::with_seed) {
                let calls = device.with(Image::new(), |top| sequence::draw(&mut rng, top))?;
                record(&device, file_system, &calls.join("; "), &mut rng)?;
            }
        } else {
            record(&device, file_system, job, &mut Rng::with_seed(0))?;
        }
    }
    Ok(())
}

fn record(device: &Device, file_system: &str, calls: &str, rng: &mut Rng) -> Result<()> {
    let run = power::run(device, calls)?;
    println!("{file_system}: {calls}");
    if run.answers.iter().any(|answer| answer != "ok") {
        println!("  answers: {}", run.answers.join("; "));
    }
    // How much fits differs from disk to disk.
    if !calls.contains("fill ") {
        power::outcomes(device, &run, rng).iter().for_each(|line| println!("  {line}"));
    }
    Ok(())
}
