//! A headless Chromium, driven over its debugging pipe: JSON messages of the DevTools protocol, each with a zero byte
//! behind it.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

/// What takes longer is a hang.
const PATIENCE: Duration = Duration::from_secs(60);

const PROGRAMS: [&str; 4] = ["chromium", "chromium-browser", "google-chrome", "chrome"];

/// A browser with one page. It ends when it is dropped.
pub(crate) struct Browser {
    process: Child,
    to: ChildStdin,
    from: Receiver<Value>,
    session: Option<String>,
    asked: u64,
    /// The errors that the page has logged.
    pub errors: Vec<String>,
    _profile: tempfile::TempDir,
}

impl Browser {
    /// Starts a browser. Panics if none is installed.
    pub(crate) fn start() -> Browser {
        let is_there = |program: &&&str| {
            Command::new(program).arg("--version").stdout(Stdio::null()).stderr(Stdio::null()).status().is_ok()
        };
        let program = PROGRAMS.iter().find(is_there).expect("Chromium is installed");
        let profile = tempfile::tempdir().unwrap();
        // Chromium's sandbox refuses root.
        let sandbox =
            if Path::new("/proc/self").metadata().is_ok_and(|own| own.uid() == 0) { "--no-sandbox" } else { "" };
        // It reads from descriptor 3 and writes to 4.
        let line = format!(
            "exec {program} --headless=new --remote-debugging-pipe --disable-gpu --disable-dev-shm-usage --no-first-run {sandbox} \
             --user-data-dir='{}' about:blank 3<&0 4>&1 </dev/null >/dev/null 2>&1",
            profile.path().display()
        );
        let mut process =
            Command::new("sh").args(["-c", &line]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let to = process.stdin.take().unwrap();
        let out = process.stdout.take().unwrap();
        let (sender, from) = channel();
        std::thread::spawn(move || {
            for message in BufReader::new(out).split(0).map_while(Result::ok) {
                if sender.send(serde_json::from_slice(&message).unwrap()).is_err() {
                    break;
                }
            }
        });
        let session = None;
        let errors = Vec::new();
        let mut browser = Browser { process, to, from, session, asked: 0, errors, _profile: profile };
        let target = browser.ask("Target.createTarget", json!({ "url": "about:blank" }))["targetId"].clone();
        let attached = browser.ask("Target.attachToTarget", json!({ "targetId": target, "flatten": true }));
        browser.session = attached["sessionId"].as_str().map(str::to_owned);
        for domain in ["Runtime", "Log", "Page"] {
            browser.ask(&format!("{domain}.enable"), json!({}));
        }
        browser
    }

    /// Calls a method of the protocol.
    #[track_caller]
    pub(crate) fn ask(&mut self, method: &str, params: Value) -> Value {
        self.asked += 1;
        let mut message = json!({ "id": self.asked, "method": method, "params": params });
        if let Some(session) = &self.session {
            message["sessionId"] = json!(session);
        }
        self.to.write_all(format!("{message}\0").as_bytes()).unwrap();
        self.to.flush().unwrap();
        loop {
            let answer = self.next();
            if answer["id"] == self.asked {
                assert!(answer.get("error").is_none(), "{method}: {answer}");
                return answer["result"].clone();
            }
        }
    }

    #[track_caller]
    fn next(&mut self) -> Value {
        let message = self.from.recv_timeout(PATIENCE).expect("the browser answers");
        let params = &message["params"];
        match message["method"].as_str() {
            Some("Runtime.exceptionThrown") => self.errors.push(params["exceptionDetails"].to_string()),
            Some("Runtime.consoleAPICalled") if params["type"] == "error" => {
                self.errors.push(params["args"].to_string())
            }
            Some("Log.entryAdded") if params["entry"]["level"] == "error" => {
                self.errors.push(params["entry"].to_string())
            }
            _ => {}
        }
        message
    }

    /// Opens a page in a window of that size, with a colour scheme, and waits until it takes input.
    #[track_caller]
    pub(crate) fn open(&mut self, url: &str, (width, height): (u32, u32), scheme: &str) {
        let size = json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
        self.ask("Emulation.setDeviceMetricsOverride", size);
        let features = json!([{ "name": "prefers-color-scheme", "value": scheme }]);
        self.ask("Emulation.setEmulatedMedia", json!({ "features": features }));
        // A change of the fragment alone would load nothing.
        self.ask("Page.navigate", json!({ "url": "about:blank" }));
        self.ask("Page.navigate", json!({ "url": url }));
        while self.next()["method"] != "Page.loadEventFired" {}
        // The page of a run unpacks its data after the load event, and ignores clicks until `ready` resolves.
        self.value("typeof ready == 'undefined' || ready");
    }

    /// The value of an expression, also if it is promised.
    #[track_caller]
    pub(crate) fn value(&mut self, expression: &str) -> Value {
        let params = json!({ "expression": expression, "awaitPromise": true, "returnByValue": true });
        let result = self.ask("Runtime.evaluate", params);
        assert!(result.get("exceptionDetails").is_none(), "{expression}: {result}");
        result["result"]["value"].clone()
    }

    /// Presses a key.
    #[track_caller]
    pub(crate) fn press(&mut self, key: &str) {
        let text = if key.chars().count() == 1 { key } else { "" };
        for kind in ["keyDown", "keyUp"] {
            let text = if kind == "keyDown" { text } else { "" };
            self.ask("Input.dispatchKeyEvent", json!({ "type": kind, "key": key, "text": text }));
        }
    }

    /// Writes what the page looks like to a PNG file.
    #[track_caller]
    pub(crate) fn screenshot(&mut self, file: &Path) {
        let image = self.ask("Page.captureScreenshot", json!({ "format": "png" }));
        std::fs::write(file, STANDARD.decode(image["data"].as_str().unwrap()).unwrap()).unwrap();
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Checks the page of a failing run, which `write_page` writes to the path that it is given.
///
/// The page must open at the failure without errors. Its first view must contain all `phrases`, and show every sentence
/// without scrolling. A click on a sentence must select its event in both views, and each tab must show something.
#[track_caller]
pub(crate) fn assert_page_explains(phrases: &[&str], write_page: impl FnOnce(&str)) {
    let directory = tempfile::tempdir().unwrap();
    let page = directory.path().join("run.html").display().to_string();
    write_page(&page);

    let mut browser = Browser::start();
    browser.open(&format!("file://{page}"), (1500, 950), "light");
    let observed = browser.value(include_str!("page/narrative.js"));
    let expected = json!({
        "opensAtFailure": true, "drawsEachSentence": true, "cutSentences": [], "deadSentences": [], "emptyTabs": [],
    });
    assert_eq!(observed["behaviour"], expected);
    e2e::assert_has(observed["text"].as_str().unwrap(), phrases);
    assert_eq!(browser.errors, [""; 0]);
}
