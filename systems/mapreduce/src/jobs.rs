//! The jobs of section 2.3 of the paper, a join, and the list by which workers find a job.

use seedbed::rand;

use crate::job::{BadRecord, Job, Pairs, Record};

/// Makes a job from its argument.
pub type Make = fn(&str) -> Box<dyn Job>;

/// All jobs by name. A job of your own needs a line here. Scenarios that name no job draw one of these.
pub const JOBS: &[(&str, Make)] = &[
    ("word-count", |_| Box::new(WordCount)),
    ("inverted-index", |_| Box::new(InvertedIndex)),
    ("grep", |pattern| Box::new(Grep { pattern: pattern.to_owned() })),
    ("sort", |bounds| Box::new(Sort { bounds: bounds.split('\n').map(str::to_owned).collect() })),
    ("url-frequency", |_| Box::new(UrlFrequency)),
    ("reverse-links", |_| Box::new(ReverseLinks)),
    ("join", |_| Box::new(Join)),
];

/// The names of all jobs.
pub fn names() -> Vec<&'static str> {
    JOBS.iter().map(|(name, _)| *name).collect()
}

/// The job of that name, with its argument.
pub fn find(name: &str, argument: &str) -> Option<Box<dyn Job>> {
    JOBS.iter().find(|(known, _)| *known == name).map(|(_, make)| make(argument))
}

fn sum(values: &[String]) -> u64 {
    values.iter().filter_map(|value| value.parse::<u64>().ok()).sum()
}

/// How often each word is there.
pub struct WordCount;

impl Job for WordCount {
    fn map(&self, record: &Record, pairs: &mut Pairs) -> Result<(), BadRecord> {
        for word in record.line.split_whitespace() {
            pairs.add(word, "1");
            pairs.count("words");
        }
        Ok(())
    }

    fn reduce(&self, key: &str, values: &[String], line: &mut dyn FnMut(String)) {
        line(format!("{key} {}", sum(values)));
    }

    fn combine(&self, _: &str, values: &[String]) -> Option<String> {
        Some(sum(values).to_string())
    }
}

/// The files in which each word is.
pub struct InvertedIndex;

impl Job for InvertedIndex {
    fn map(&self, record: &Record, pairs: &mut Pairs) -> Result<(), BadRecord> {
        record.line.split_whitespace().for_each(|word| pairs.add(word, record.file));
        Ok(())
    }

    fn reduce(&self, key: &str, values: &[String], line: &mut dyn FnMut(String)) {
        let mut files = values.to_vec();
        files.sort_unstable();
        files.dedup();
        line(format!("{key} {}", files.join(" ")));
    }
}

/// The lines that have a text in them.
pub struct Grep {
    /// The text.
    pub pattern: String,
}

impl Job for Grep {
    fn map(&self, record: &Record, pairs: &mut Pairs) -> Result<(), BadRecord> {
        if record.line.contains(&self.pattern) {
            pairs.add(record.line, "");
        }
        Ok(())
    }

    fn reduce(&self, key: &str, values: &[String], line: &mut dyn FnMut(String)) {
        values.iter().for_each(|_| line(key.to_owned()));
    }
}

/// All lines in order, over all files of the output.
pub struct Sort {
    /// The first line of each part but the first. A sample of the input gives parts of about the same size.
    pub bounds: Vec<String>,
}

impl Job for Sort {
    fn map(&self, record: &Record, pairs: &mut Pairs) -> Result<(), BadRecord> {
        pairs.add(record.line, "");
        Ok(())
    }

    fn reduce(&self, key: &str, values: &[String], line: &mut dyn FnMut(String)) {
        values.iter().for_each(|_| line(key.to_owned()));
    }

    fn partition(&self, key: &str, parts: u32) -> u32 {
        (self.bounds.partition_point(|bound| bound.as_str() <= key) as u32).min(parts - 1)
    }
}

/// How often each page was asked for. A line of the input begins with the page.
pub struct UrlFrequency;

impl Job for UrlFrequency {
    fn map(&self, record: &Record, pairs: &mut Pairs) -> Result<(), BadRecord> {
        let url = record.line.split_whitespace().next().ok_or(BadRecord("no page"))?;
        pairs.add(url, "1");
        Ok(())
    }

    fn reduce(&self, key: &str, values: &[String], line: &mut dyn FnMut(String)) {
        line(format!("{key} {}", sum(values)));
    }

    fn combine(&self, _: &str, values: &[String]) -> Option<String> {
        Some(sum(values).to_string())
    }
}

/// The pages that link to each page. A line of the input is a page, and the pages to which it links.
pub struct ReverseLinks;

impl Job for ReverseLinks {
    fn map(&self, record: &Record, pairs: &mut Pairs) -> Result<(), BadRecord> {
        let (page, links) = record.line.split_once(' ').ok_or(BadRecord("no links"))?;
        links.split_whitespace().for_each(|link| pairs.add(link, page));
        Ok(())
    }

    fn reduce(&self, key: &str, values: &[String], line: &mut dyn FnMut(String)) {
        line(format!("{key} {}", values.join(" ")));
    }
}

/// The orders of each customer, with the customer's name. The input has lines `customer ID NAME`, of which the first of
/// an ID counts, and `order ID ITEM`.
pub struct Join;

impl Job for Join {
    fn map(&self, record: &Record, pairs: &mut Pairs) -> Result<(), BadRecord> {
        let mut parts = record.line.splitn(3, ' ');
        let (Some(kind @ ("customer" | "order")), Some(id), Some(rest)) = (parts.next(), parts.next(), parts.next())
        else {
            return Err(BadRecord("neither a customer nor an order"));
        };
        pairs.add(id, format!("{kind} {rest}"));
        Ok(())
    }

    fn reduce(&self, id: &str, values: &[String], line: &mut dyn FnMut(String)) {
        let Some(name) = values.iter().find_map(|value| value.strip_prefix("customer ")) else { return };
        values
            .iter()
            .filter_map(|value| value.strip_prefix("order "))
            .for_each(|item| line(format!("{id} {name} {item}")));
    }

    fn sample(&self) -> Option<String> {
        let id = rand::below(20);
        let number = rand::below(100);
        Some(if rand::chance(0.3) {
            format!("customer {id} name-{number}")
        } else {
            format!("order {id} item-{number}")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::{partition, reduce, sequential};

    const TEXT: &str = "a b c\nb a\n\nc a a\n";

    #[test]
    fn jobs_do_what_they_say() {
        let input = [("one".to_owned(), TEXT.to_owned()), ("two".to_owned(), "b b\n".to_owned())];
        let run = |name, argument| sequential(&*find(name, argument).unwrap(), &input, 1).remove(0);
        assert_eq!(run("word-count", ""), "a 4\nb 4\nc 2\n");
        assert_eq!(run("inverted-index", ""), "a one\nb one two\nc one\n");
        assert_eq!(run("grep", "a b"), "a b c\n");
        assert_eq!(run("sort", ""), "\na b c\nb a\nb b\nc a a\n");
        assert_eq!(run("url-frequency", ""), "a 1\nb 2\nc 1\n");
        assert_eq!(run("reverse-links", ""), "a b c c\nb a b\nc a\n");
    }

    #[test]
    fn a_join_names_the_customer_of_each_order() {
        let text = "order 2 red pen\ncustomer 1 Ann\norder 3 cup\n\ncustomer 2 Bob\norder 1 ink\ncustomer 1 Anna\n";
        let output = sequential(&Join, &[("shop".to_owned(), text.to_owned())], 1);
        assert_eq!(output, ["1 Ann ink\n2 Bob red pen\n"]);
    }

    #[test]
    fn tasks_together_do_what_one_machine_does() {
        for (name, make) in JOBS {
            let job = make("b");
            let text = if *name == "join" { "order 1 a\ncustomer 1 b\ncustomer 1 c\norder 1 d\n" } else { TEXT };
            let lines: Vec<&str> = text.lines().collect();
            let expected = sequential(&*job, &[("f".to_owned(), text.to_owned())], 2);
            // Two map tasks, each with two lines.
            let mapped: Vec<_> = lines
                .chunks(2)
                .map(|lines| {
                    let mut pairs = Pairs::default();
                    for line in lines {
                        let _ = job.map(&Record { file: "f", line }, &mut pairs);
                    }
                    partition(&*job, pairs, 2)
                })
                .collect();
            for (part, expected) in expected.iter().enumerate() {
                let pairs = mapped.iter().flat_map(|mapped| mapped.parts[part].clone()).collect();
                assert_eq!(&reduce(&*job, pairs), expected, "{name}, part {part}");
            }
        }
    }
}
