//! Files and directories. Each case has a directory of its own, so that the suite can run again on the same disk.

use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use seedbed::fs::{self, File, OpenOptions};
use seedbed::{node, select, time};

use crate::tasks::yields;

async fn directory(case: &str) -> String {
    let directory = format!("{}/{case}", node::boot_id());
    fs::create_dir_all(&directory).await.unwrap();
    directory
}

pub(crate) async fn data_is_read_as_it_was_written() {
    let directory = directory("data").await;
    let path = format!("{directory}/file");
    let file = OpenOptions::new().read(true).write(true).create_new(true).open(&path).await.unwrap();
    file.write_all_at(b"ab", 2).await.unwrap();
    assert_eq!(file.append(b"cd").await.unwrap(), 4);
    assert_eq!(file.write_at(b"e", 6).await.unwrap(), 1);
    file.sync_data().await.unwrap();
    fs::sync_dir(&directory).await.unwrap();
    assert_eq!(fs::read(&path).await.unwrap(), b"\0\0abcde");

    let mut buffer = [9; 4];
    assert_eq!(file.read_at(&mut buffer, 5).await.unwrap(), 2);
    assert_eq!(buffer, *b"de\x09\x09");
    assert_eq!(file.read_at(&mut buffer, 100).await.unwrap(), 0);
    let mut bytes = b"x".to_vec();
    assert_eq!(file.read_into(&mut bytes, usize::MAX, 4).await.unwrap(), 3);
    assert_eq!(bytes, b"xcde");

    file.set_len(3).await.unwrap();
    file.sync_all().await.unwrap();
    fs::remove_file(&path).await.unwrap();
    assert_eq!(file.clone().metadata().await.unwrap().len(), 3);
}

pub(crate) async fn a_cancelled_write_has_no_effect() {
    let path = format!("{}/file", directory("cancelled").await);
    let file = File::create(&path).await.unwrap();
    let is_written = select! {
        result = file.write_all_at(b"data", 0) => result.is_ok(),
        () = async {} => false,
    };
    time::sleep(Duration::from_millis(20)).await;
    assert_eq!(fs::read(&path).await.unwrap().len(), if is_written { 4 } else { 0 });
}

pub(crate) async fn operations_on_names_do_not_yield() {
    let directory = directory("names").await;
    let [draft, name, link] = ["draft", "name", "link"].map(|name| format!("{directory}/{name}"));
    let operations = async {
        File::create(&draft).await.unwrap().set_len(5).await.unwrap();
        fs::rename(&draft, &name).await.unwrap();
        fs::hard_link(&name, &link).await.unwrap();
        fs::remove_file(&name).await.unwrap();
        assert_eq!(fs::read_dir(&directory).await.unwrap(), ["link"]);
        assert_eq!(fs::metadata(&link).await.unwrap().len(), 5);
        assert!(!fs::try_exists(&draft).await.unwrap());
    };
    assert!(!yields(operations).await);
}

pub(crate) async fn errors_have_the_usual_kinds() {
    let directory = directory("errors").await;
    let path = format!("{directory}/file");
    assert_eq!(fs::read(&path).await.unwrap_err().kind(), ErrorKind::NotFound);
    fs::write(&path, "text").await.unwrap();

    let exclusive = OpenOptions::new().write(true).create_new(true);
    assert_eq!(exclusive.open(&path).await.unwrap_err().kind(), ErrorKind::AlreadyExists);
    assert_eq!(OpenOptions::new().create(true).open(&path).await.unwrap_err().kind(), ErrorKind::InvalidInput);
    assert_eq!(File::open(&directory).await.unwrap_err().kind(), ErrorKind::IsADirectory);
    assert_eq!(fs::create_dir(format!("{path}/below")).await.unwrap_err().kind(), ErrorKind::NotADirectory);
    assert_eq!(fs::sync_dir(&path).await.unwrap_err().kind(), ErrorKind::NotADirectory);
    assert_eq!(fs::remove_dir(&directory).await.unwrap_err().kind(), ErrorKind::DirectoryNotEmpty);

    let read_only = File::open(&path).await.unwrap();
    assert!(read_only.write_all_at(b"x", 0).await.is_err());
    assert_eq!(read_only.read_exact_at(&mut [0; 5], 0).await.unwrap_err().kind(), ErrorKind::UnexpectedEof);
}

pub(crate) async fn paths_stay_on_the_disk() {
    let directory = directory("paths").await;
    let absolute = format!("/{directory}/file");
    fs::write(format!("../../{directory}/file"), "text").await.unwrap();
    assert_eq!(fs::read(&absolute).await.unwrap(), b"text");

    for (name, target) in [("relative", "file"), ("absolute", &absolute)] {
        let link = format!("{directory}/{name}");
        fs::symlink(target, &link).await.unwrap();
        assert_eq!(fs::read(&link).await.unwrap(), b"text");
        assert_eq!(fs::read_link(&link).await.unwrap(), Path::new(target));
        assert!(fs::symlink_metadata(&link).await.unwrap().is_symlink());
    }
}
