//! Reads JUnit reports, as pytest, jest-junit, Node.js and gotestsum write them.
//!
//! The format has no specification. The writers nest their suites differently, repeat names, and miscount, so only the
//! elements `testcase`, their results and the names of their suites are read.

use std::error::Error;

use quick_xml::escape::unescape;
use quick_xml::events::{BytesStart, Event};
use quick_xml::{Reader, XmlVersion};

/// How many lines of a failure are kept.
const MESSAGE_LINES: usize = 12;

/// The class that Node.js gives to every test.
const CLASS_OF_NODE: &str = "test";

/// The names of the single suite in which pytest and Mocha put all tests.
const SUITE_OF_PYTEST: &str = "pytest";
const SUITE_OF_MOCHA: &str = "Mocha Tests";

/// A test that has run.
#[derive(Clone)]
pub(super) struct Test {
    /// Its class, or else its suites, and its own name, joined by dots. Several tests may have the same.
    pub name: String,
    /// The message of its first failure or error.
    pub failure: Option<String>,
}

/// Returns the tests of a report that were not skipped, in order.
pub(super) fn parse(report: &str) -> Result<Vec<Test>, Box<dyn Error>> {
    let mut reader = Reader::from_str(report);
    reader.config_mut().expand_empty_elements = true;
    let mut tests = Vec::<Test>::new();
    // The open elements, each with its name if it is a suite, and otherwise with an empty one.
    let mut enclosing = Vec::<String>::new();
    loop {
        match reader.read_event()? {
            Event::Start(element) if element.name().as_ref() == b"testcase" => {
                let Some(test) = read_test(&mut reader, &element, &enclosing)? else { continue };
                if enclosing.last().is_some_and(|suite| suite == SUITE_OF_PYTEST) {
                    add_or_merge(&mut tests, test);
                } else {
                    tests.push(test);
                }
            }
            Event::Start(element) if is_failure(&element) => {
                let message = read_message(&mut reader, &element)?;
                return Err(format!("it has a failure outside any test: {message}").into());
            }
            Event::Start(element) if element.name().as_ref() == b"testsuite" => {
                enclosing.push(attribute(&element, "name")?);
            }
            Event::Start(_) => enclosing.push(String::new()),
            Event::End(_) => _ = enclosing.pop(),
            Event::Eof if !enclosing.is_empty() => return Err("it is cut off".into()),
            Event::Eof => break,
            _ => {}
        }
    }

    remove_failed_parents(&mut tests);
    Ok(tests)
}

/// Adds a test of pytest, whose names are unique. It lists a test again after a failed teardown or a rerun, and the
/// test then keeps its first failure.
fn add_or_merge(tests: &mut Vec<Test>, test: Test) {
    match tests.iter_mut().find(|earlier| earlier.name == test.name) {
        Some(earlier) if earlier.failure.is_none() => earlier.failure = test.failure,
        Some(_) => {}
        None => tests.push(test),
    }
}

/// In Go, the failure of `TestA/x` also fails `TestA`, without a message. That is not another bug.
fn remove_failed_parents(tests: &mut Vec<Test>) {
    let failed = Vec::from_iter(tests.iter().filter(|test| test.failure.is_some()).map(|test| test.name.clone()));
    let has_failed_subtest = |test: &Test| failed.iter().any(|name| name.starts_with(&format!("{}/", test.name)));
    let lacks_message = |test: &Test| test.failure.as_deref() == Some("");
    tests.retain(|test| !(lacks_message(test) && has_failed_subtest(test)));
}

/// Reads the rest of a `testcase`. Returns `None` if the test was skipped.
fn read_test(
    reader: &mut Reader<&[u8]>,
    testcase: &BytesStart<'_>,
    suites: &[String],
) -> Result<Option<Test>, Box<dyn Error>> {
    let class = attribute(testcase, "classname")?;
    let name = attribute(testcase, "name")?;
    if name.is_empty() {
        return Err("it has a test without a name, which is what pytest leaves when it is interrupted".into());
    }
    let name = full_name(suites, &class, name);

    let mut failure = None;
    let mut is_skipped = false;
    let mut may_fail = false;
    loop {
        match reader.read_event()? {
            Event::Start(result) if is_failure(&result) => {
                let message = read_message(reader, &result)?;
                failure = failure.or(Some(message));
            }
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

    // A failure counts even in a skipped test, unless it was expected.
    let is_ignored = if failure.is_some() { may_fail } else { is_skipped };
    if is_ignored { Ok(None) } else { Ok(Some(Test { name, failure })) }
}

/// Puts the class before the name of a test, or its suites if the class says nothing.
fn full_name(suites: &[String], class: &str, name: String) -> String {
    let mut suites = Vec::from_iter(suites.iter().map(String::as_str));
    suites.retain(|suite| !["", SUITE_OF_PYTEST, SUITE_OF_MOCHA].contains(suite));
    match class {
        "" | CLASS_OF_NODE if !suites.is_empty() => format!("{}.{name}", suites.join(".")),
        _ if class.is_empty() || class == name => name,
        _ => format!("{class}.{name}"),
    }
}

fn is_failure(element: &BytesStart<'_>) -> bool {
    matches!(element.name().as_ref(), b"failure" | b"error")
}

/// Reads the rest of a `failure` or an `error`, and returns the assertion that it reports.
fn read_message(reader: &mut Reader<&[u8]>, failure: &BytesStart<'_>) -> Result<String, Box<dyn Error>> {
    let summary = attribute(failure, "message")?;
    let body = reader.read_text(failure.name())?.decode()?;
    // Jest has no summary, and that of gotestsum is always the same.
    let text = if summary.is_empty() || summary == "Failed" { plain_text(&body) } else { summary };

    // Go surrounds the assertion with lines such as `=== RUN TestA`.
    let is_noise = |line: &str| line.is_empty() || line.starts_with("=== ") || line.starts_with("--- FAIL");
    let lines = text.lines().map(str::trim).filter(|line| !is_noise(line));
    Ok(lines.take(MESSAGE_LINES).collect::<Vec<_>>().join("\n  "))
}

/// Decodes the body of an element, which is either a CDATA section or text with escapes.
fn plain_text(body: &str) -> String {
    if let Some(rest) = body.trim().strip_prefix("<![CDATA[")
        && let Some(text) = rest.strip_suffix("]]>")
    {
        return text.to_owned();
    }
    match unescape(body) {
        Ok(text) => text.into_owned(),
        Err(_) => body.to_owned(),
    }
}

/// The value of an attribute, which is empty if the element lacks it.
fn attribute(element: &BytesStart<'_>, name: &str) -> quick_xml::Result<String> {
    let Some(attribute) = element.try_get_attribute(name)? else { return Ok(String::new()) };
    Ok(attribute.normalized_value(XmlVersion::Implicit1_0)?.trim().to_owned())
}
