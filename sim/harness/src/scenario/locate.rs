//! Finds the spans of keys and values for which the typed [`super::Plan`] keeps no span.

use std::ops::Range;

use check::sort;
use toml::Spanned;

use super::error::Diagnostic;
use super::target::Target;
use crate::document::{Table, Value};

/// The value at a path of keys; list entries by their index in decimal.
pub(super) fn value_at<'t>(root: &'t Table, path: &[&str]) -> Option<&'t Spanned<Value>> {
    let (first, rest) = path.split_first()?;
    rest.iter().try_fold(root.get(*first)?, |value, step| match value.get_ref() {
        Value::Table(table) => table.get(*step),
        Value::Array(array) => array.get(step.parse::<usize>().ok()?),
        _ => None,
    })
}

/// The keys, strings and integers of a tree, in the order of the file.
pub(super) struct Places<'t>(Vec<(Range<usize>, Item<'t>)>);

impl<'t> Places<'t> {
    pub(super) fn of(root: &'t Table) -> Places<'t> {
        let mut items = Vec::new();
        each(root, &mut |item, span| items.push((span, item)));
        sort::by_key(&mut items, |(span, _)| span.start);
        Places(items)
    }

    /// The errors that `check` finds. Each run validates its plan and only an error needs a span, so the first pass has
    /// no spans.
    pub(super) fn errors(root: &'t Table, check: impl Fn(&Places<'t>) -> Vec<Diagnostic>) -> Vec<Diagnostic> {
        if check(&Places(Vec::new())).is_empty() { Vec::new() } else { check(&Places::of(root)) }
    }

    /// The span of the first such item inside `within`, or else all of `within`.
    pub(super) fn of_item(&self, wanted: Item<'_>, within: &Range<usize>) -> Range<usize> {
        self.find(within, |item| item == wanted).unwrap_or_else(|| within.clone())
    }

    /// The span of the first such item from an offset on.
    pub(super) fn first_from(&self, offset: usize, wanted: Item<'_>) -> Option<Range<usize>> {
        self.find(&(offset..usize::MAX), |item| item == wanted)
    }

    /// The span of the first item inside `within` that satisfies `wanted`.
    fn find(&self, within: &Range<usize>, wanted: impl Fn(Item<'t>) -> bool) -> Option<Range<usize>> {
        let first = self.0.partition_point(|(span, _)| span.start < within.start);
        let mut inside = self.0[first..].iter().take_while(|(span, _)| span.start <= within.end);
        inside.find(|(span, item)| span.end <= within.end && wanted(*item)).map(|(span, _)| span.clone())
    }

    /// The string that a target was read from, or else all of `within`.
    pub(super) fn of_target(&self, target: &Target, within: &Range<usize>) -> Range<usize> {
        let wanted = |item: Item<'_>| matches!(item, Item::Text(text) if text.parse().as_ref() == Ok(target));
        self.find(within, wanted).unwrap_or_else(|| within.clone())
    }
}

/// A searchable part of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Item<'t> {
    /// A key.
    Key(&'t str),
    /// A string.
    Text(&'t str),
    /// An integer, with the key of its value or of its list.
    Integer(&'t str, i128),
}

fn each<'t>(table: &'t Table, visit: &mut dyn FnMut(Item<'t>, Range<usize>)) {
    for (key, value) in table {
        visit(Item::Key(key.get_ref()), key.span());
        each_value(key.get_ref(), value, visit);
    }
}

fn each_value<'t>(key: &'t str, value: &'t Spanned<Value>, visit: &mut dyn FnMut(Item<'t>, Range<usize>)) {
    match value.get_ref() {
        Value::String(text) => visit(Item::Text(text), value.span()),
        Value::Integer(number) => visit(Item::Integer(key, *number), value.span()),
        Value::Array(array) => array.iter().for_each(|value| each_value(key, value, visit)),
        Value::Table(table) => each(table, visit),
        _ => {}
    }
}

/// The table whose span this is.
pub(super) fn table_at<'t>(root: &'t Table, span: &Range<usize>) -> Option<&'t Table> {
    root.values().find_map(|value| table_in(value, span))
}

/// The table of a fault in the `do` at span `action`: the alternative `index` of a `one_of`, or the only fault.
pub(super) fn alternative<'t>(root: &'t Table, action: &Range<usize>, index: usize) -> Option<&'t Table> {
    let table = table_at(root, action)?;
    match table.get("one_of").map(Spanned::get_ref) {
        Some(Value::Array(choices)) => choices.get(index)?.get_ref().as_table(),
        _ => Some(table),
    }
}

fn table_in<'t>(value: &'t Spanned<Value>, span: &Range<usize>) -> Option<&'t Table> {
    match value.get_ref() {
        Value::Table(table) if value.span() == *span => Some(table),
        Value::Table(table) => table_at(table, span),
        Value::Array(array) => table_in(element_around(array, span)?, span),
        _ => None,
    }
}

/// The only element of a list that can have a part with this span: the last one that begins before it.
pub(super) fn element_around<'t>(list: &'t [Spanned<Value>], span: &Range<usize>) -> Option<&'t Spanned<Value>> {
    list[..list.partition_point(|element| element.span().start <= span.start)].last()
}

/// The span of the last key of a path.
pub(super) fn key_at(root: &Table, path: &[&str]) -> Option<Range<usize>> {
    let (last, parents) = path.split_last()?;
    let table = match parents {
        [] => root,
        _ => value_at(root, parents)?.get_ref().as_table()?,
    };
    table.get_key_value(*last).map(|(key, _)| key.span())
}
