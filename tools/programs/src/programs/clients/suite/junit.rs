//! Reads JUnit reports, as pytest, jest-junit, Node.js and gotestsum write them.
//!
//! The format has no specification. The writers nest their suites differently, repeat names, and miscount, so only the
//! elements `testcase` and their results are read.

use std::error::Error;

use quick_xml::escape::unescape;
use quick_xml::events::{BytesStart, Event};
use quick_xml::{Reader, XmlVersion};

/// How many lines of a failure are kept.
const MESSAGE_LINES: usize = 12;

/// A test that has run.
#[derive(Clone)]
pub(super) struct Test {
    /// Its class and its name, joined by a dot.
    pub name: String,
    /// The message of its first failure or error.
    pub failure: Option<String>,
}

/// Returns the tests of a report that were not skipped, in order, and each name once.
pub(super) fn parse(report: &str) -> Result<Vec<Test>, Box<dyn Error>> {
    let mut reader = Reader::from_str(report);
    reader.config_mut().expand_empty_elements = true;
    let mut tests = Vec::<Test>::new();
    let mut depth = 0_usize;
    loop {
        match reader.read_event()? {
            Event::Start(element) if element.name().as_ref() == b"testcase" => {
                let Some(test) = read_test(&mut reader, &element)? else { continue };
                match tests.iter_mut().find(|earlier| earlier.name == test.name) {
                    Some(earlier) => earlier.failure = earlier.failure.take().or(test.failure),
                    None => tests.push(test),
                }
            }
            Event::Start(element) if is_failure(&element) => {
                return Err(format!("it has a failure outside any test: {}", message(&mut reader, &element)?).into());
            }
            Event::Start(_) => depth += 1,
            Event::End(_) => depth -= 1,
            Event::Eof if depth > 0 => return Err("it is cut off".into()),
            Event::Eof => break,
            _ => {}
        }
    }

    // In Go, the failure of `TestA/x` also fails `TestA`, without a message. That is not another bug.
    let failed: Vec<String> = tests.iter().filter(|it| it.failure.is_some()).map(|it| it.name.clone()).collect();
    let has_failed_subtest = |test: &Test| failed.iter().any(|name| name.starts_with(&format!("{}/", test.name)));
    tests.retain(|test| test.failure.as_deref() != Some("") || !has_failed_subtest(test));
    Ok(tests)
}

/// Reads the rest of a `testcase`. Returns `None` if the test was skipped.
fn read_test(reader: &mut Reader<&[u8]>, testcase: &BytesStart<'_>) -> Result<Option<Test>, Box<dyn Error>> {
    let class = attribute(testcase, "classname")?;
    let name = attribute(testcase, "name")?;
    if name.is_empty() {
        return Err("it has a test without a name, which is what pytest leaves when it is interrupted".into());
    }
    let name = if class.is_empty() || class == name { name } else { format!("{class}.{name}") };

    let mut failure = None;
    let mut is_skipped = false;
    let mut may_fail = false;
    loop {
        match reader.read_event()? {
            Event::Start(result) if is_failure(&result) => failure = failure.or(Some(message(reader, &result)?)),
            Event::Start(result) if result.name().as_ref() == b"skipped" => {
                is_skipped = true;
                // Node.js runs such a test, and expects it to fail.
                may_fail = attribute(&result, "type")? == "todo";
            }
            Event::End(end) if end.name() == testcase.name() => break,
            Event::Eof => return Err("it is cut off".into()),
            _ => {}
        }
    }
    let counts = if failure.is_some() { !may_fail } else { !is_skipped };
    Ok(counts.then_some(Test { name, failure }))
}

fn is_failure(element: &BytesStart<'_>) -> bool {
    matches!(element.name().as_ref(), b"failure" | b"error")
}

/// Reads the rest of a `failure` or an `error`, and returns the assertion that it reports.
fn message(reader: &mut Reader<&[u8]>, failure: &BytesStart<'_>) -> Result<String, Box<dyn Error>> {
    let summary = attribute(failure, "message")?;
    let body = reader.read_text(failure.name())?.decode()?;
    // Jest has no summary, and that of gotestsum is always the same.
    let text = if summary.is_empty() || summary == "Failed" {
        let cdata = body.trim().strip_prefix("<![CDATA[").and_then(|rest| rest.strip_suffix("]]>"));
        cdata.map_or_else(|| unescape(&body).unwrap_or(body.clone()), Into::into)
    } else {
        summary.into()
    };
    let is_noise = |line: &str| line.is_empty() || line.starts_with("=== ") || line.starts_with("--- FAIL");
    let lines = text.lines().map(str::trim).filter(|line| !is_noise(line));
    Ok(lines.take(MESSAGE_LINES).collect::<Vec<_>>().join("\n  "))
}

/// The value of an attribute, which is empty if the element lacks it.
fn attribute(element: &BytesStart<'_>, name: &str) -> quick_xml::Result<String> {
    let Some(attribute) = element.try_get_attribute(name)? else { return Ok(String::new()) };
    Ok(attribute.normalized_value(XmlVersion::Implicit1_0)?.trim().to_owned())
}
