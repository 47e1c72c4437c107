//! The search for those tests of a binary that fail together.

use anyhow::Result;

/// Removes tests as long as the others still fail: first halves, and in the end single ones. The order is kept.
///
/// # Errors
///
/// Those of `fail`.
pub(super) fn find(tests: &[String], mut fail: impl FnMut(&[String]) -> Result<bool>) -> Result<Vec<String>> {
    let (mut tests, mut size) = (tests.to_vec(), tests.len());
    while size > 1 {
        size = size.min(tests.len()).div_ceil(2);
        let mut start = 0;
        while start < tests.len() {
            let rest = [&tests[..start], tests.get(start + size..).unwrap_or_default()].concat();
            if !rest.is_empty() && fail(&rest)? {
                tests = rest;
            } else {
                start += size;
            }
        }
    }
    Ok(tests)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_tests_that_the_failure_needs_remain() {
        let tests: Vec<String> = (0..100).map(|number| number.to_string()).collect();
        for needed in [&["42"][..], &["0", "99"], &["7", "8", "63"]] {
            let mut attempts = 0;
            let found = find(&tests, |rest| {
                attempts += 1;
                Ok(needed.iter().all(|name| rest.iter().any(|test| test == name)))
            });
            assert_eq!(found.unwrap(), needed);
            assert!(attempts < 40, "{attempts}");
        }
    }
}
