//! A disk alone, without a world.

use super::*;

/// A disk with the durable file `f`, one sector of ones.
fn disk(seed: u64) -> (Disk, Rc<Inode>) {
    let mut disk = Disk::new(Seed(seed), "a", DiskConfig::default());
    let file = disk.create(&disk.namespace().lookup("f", Follow::Never, Caller::default()).unwrap(), 0o644).unwrap();
    write(&mut disk, &file, 1, 0).unwrap();
    file.content.borrow_mut().begin_sync(disk.written(), None);
    file.content.borrow_mut().finish_sync();
    disk.sync_dir(None, disk.written());
    (disk, file)
}

fn write(disk: &mut Disk, file: &Inode, byte: u8, offset: u64) -> io::Result<usize> {
    file.content.borrow_mut().write(&[byte; 512], offset, disk.stamp())
}

#[test]
fn a_crash_keeps_synced_sectors_and_draws_the_fate_of_others() {
    let survives = |seed| {
        let (mut disk, file) = disk(seed);
        write(&mut disk, &file, 2, 512).unwrap();
        disk.crash(None);
        let bytes = &disk.files_after_loss(Loss::Nothing).files[0].1.to_vec();
        assert_eq!(bytes[..512], [1; 512]);
        bytes[512..] == [2; 512]
    };
    assert_eq!((0..50).map(survives).collect::<BTreeSet<_>>(), [false, true].into());
}

#[test]
#[should_panic(expected = "inode 1 has miscounted its links")]
fn a_wrong_link_count_breaks_an_invariant() {
    let (disk, file) = disk(1);
    disk.assert_invariants();
    file.links.set(2);
    disk.assert_invariants();
}

#[test]
#[should_panic(expected = "a truncated sector lies within its file")]
fn a_file_that_regrows_without_its_shadows_breaks_an_invariant() {
    let (mut disk, file) = disk(1);
    write(&mut disk, &file, 2, 4096).unwrap();
    file.content.borrow_mut().set_len(0, disk.stamp()).unwrap();
    disk.assert_invariants();
    file.content.borrow_mut().bytes.resize(8192);
    disk.assert_invariants();
}

#[test]
fn only_a_write_repairs_a_rotten_bit() {
    let (mut disk, file) = disk(1);
    let rot = |disk: &mut Disk| {
        disk.corrupt("f", 0, crate::base::seed::Draw(0));
        disk.files_after_loss(Loss::Nothing).files[0].1.to_vec()[0]
    };
    assert_eq!([rot(&mut disk), rot(&mut disk)], [0, 0]);
    write(&mut disk, &file, 3, 0).unwrap();
    file.content.borrow_mut().begin_sync(disk.written(), None);
    file.content.borrow_mut().finish_sync();
    assert_eq!(rot(&mut disk), 2);
}

#[test]
fn a_fork_keeps_links_and_modes() {
    let (mut disk, _) = disk(1);
    let at = |disk: &Disk, path| disk.namespace().lookup(path, Follow::Always, Caller::default()).unwrap();
    disk.link(&at(&disk, "f"), &at(&disk, "g")).unwrap();
    disk.symlink("g", &at(&disk, "l")).unwrap();
    disk.create_dir(&at(&disk, "d"), 0o700).unwrap();
    disk.sync_dir(None, disk.written());
    let found = |disk: &Disk| ["l", "d"].map(|path| disk.namespace().metadata(at(disk, path).found().unwrap()));
    assert_eq!((found(&disk.fork(Seed(2), None)), found(&disk)[0].links), (found(&disk), 2));
}

#[test]
fn a_full_disk_refuses_to_grow_until_the_fault_ends() {
    let (mut disk, file) = disk(1);
    disk.fill(7, Some(0));
    assert_eq!(write(&mut disk, &file, 2, 512).unwrap_err().kind(), io::ErrorKind::StorageFull);
    disk.fill(7, None);
    assert_eq!(write(&mut disk, &file, 2, 512).unwrap(), 512);
}

#[test]
fn a_patch_fails_syncs_until_it_is_removed() {
    let (mut disk, _) = disk(1);
    disk.patch(0, 7, Some(DiskPatch { sync_error: Some(1.0), ..DiskPatch::default() }), None);
    assert!(matches!(disk.device.end_sync(1, false, &[]), Synced::Failed(..)));
    disk.patch(0, 7, None, None);
    assert!(matches!(disk.device.end_sync(2, false, &[]), Synced::Done(_)));
}

#[test]
fn rot_flips_one_durable_bit() {
    let (mut disk, _) = disk(1);
    assert!(!disk.is_damaged());
    let [(n, bit)] = disk.pick(3, "*")[..] else { panic!("the disk has one sector") };
    assert_eq!(disk.corrupt("*", n, bit), Some(("f".to_owned(), 0)));
    let flipped: u32 =
        disk.files_after_loss(Loss::Everything).files[0].1.to_vec().iter().map(|byte| (byte ^ 1).count_ones()).sum();
    assert_eq!((flipped, disk.is_damaged()), (1, true));
}
