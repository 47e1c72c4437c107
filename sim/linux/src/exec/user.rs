//! Looks up the user of a program in passwd(5) and group(5), by the rules of Docker's `--user`.
//!
//! The user is given as `USER[:GROUP]`, where each part is a name or a number. Without a group, the program gets the
//! primary group of its account, and all groups that list the user as a member.

use std::collections::BTreeSet;
use std::rc::Rc;

use seedbed_core::devices::disk::Owner;

use crate::host::owners;
use crate::paths::{self, generated};
use crate::process::ProcessTree;
use crate::process::credentials::Credentials;

/// Gives a program that has a user its credentials, its `HOME`, and the owners of its root directory.
pub(super) fn set_up(tree: &mut Rc<ProcessTree>) -> Result<(), String> {
    let tree = Rc::get_mut(tree).expect("no process has started");
    let Some(user) = &tree.program.user else { return Ok(()) };

    // The generated databases are the default, unless the program has a root directory of its own.
    let [passwd, groups] = generated::ACCOUNTS.map(|(path, default)| {
        let default = if tree.program.root_directory.is_some() { "" } else { default };
        paths::links::read_off_disk(tree, path).unwrap_or_else(|| default.to_owned())
    });
    let (credentials, home) = look_up(user, &passwd, &groups).map_err(|why| {
        format!("cannot run {} as `{user}`: {why}; give a name from that file, or a number", tree.program.name)
    })?;

    tree.credentials = credentials;
    if !tree.program.env.iter().any(|variable| variable.starts_with("HOME=")) {
        tree.program.env.push(format!("HOME={home}"));
    }
    if let Some(root) = &tree.program.root_directory {
        tree.owners = owners::read(&tree.program.host, root)?;
    }
    Ok(())
}

/// A line of `/etc/passwd`, such as `redis:x:999:999::/home/redis:/bin/sh`.
struct Account<'a> {
    name: &'a str,
    user_id: &'a str,
    group_id: &'a str,
    home: &'a str,
}

fn parse_account(line: &str) -> Option<Account<'_>> {
    let fields: Vec<&str> = line.split(':').collect();
    let [name, _password, user_id, group_id, _comment, home, _shell] = fields[..] else { return None };
    Some(Account { name, user_id, group_id, home })
}

/// A line of `/etc/group`, such as `ssl-cert:x:101:postgres,redis`.
struct Group<'a> {
    name: &'a str,
    id: &'a str,
    members: Vec<&'a str>,
}

fn parse_group(line: &str) -> Option<Group<'_>> {
    let fields: Vec<&str> = line.split(':').collect();
    let [name, _password, id, members] = fields[..] else { return None };
    Some(Group { name, id, members: members.split(',').collect() })
}

/// Returns the credentials and the home directory for `USER[:GROUP]`, given the texts of the two databases.
fn look_up<'a>(given: &'a str, passwd: &'a str, groups: &str) -> Result<(Credentials, &'a str), String> {
    // As in Docker, an empty part counts as omitted, and the default user is root.
    let (user, group) = given.split_once(':').unwrap_or((given, ""));
    let user = if user.is_empty() { "0" } else { user };
    let given_group = if group.is_empty() { None } else { Some(group) };

    // A number needs no account. An unknown name is treated like a number here, and then fails to parse.
    let mut accounts = passwd.lines().filter_map(parse_account);
    let account = accounts.find(|account| account.name == user || account.user_id == user);
    let account = account.unwrap_or(Account { name: user, user_id: user, group_id: "0", home: "/" });
    let user_id = account.user_id.parse().map_err(|_| format!("its /etc/passwd has no user `{user}`"))?;

    let groups: Vec<Group> = groups.lines().filter_map(parse_group).collect();
    let primary_group = match given_group {
        // Again, anything but a known name is taken for a number.
        Some(given) => groups.iter().find(|group| group.name == given).map_or(given, |group| group.id),
        None => account.group_id,
    };
    let group_id: u32 = primary_group.parse().map_err(|_| format!("its /etc/group has no group `{primary_group}`"))?;

    let mut supplementary = BTreeSet::from([group_id]);
    if given_group.is_none() {
        let joined = groups.iter().filter(|group| group.members.contains(&account.name));
        supplementary.extend(joined.filter_map(|group| group.id.parse::<u32>().ok()));
    }

    let ids = Owner { user: user_id, group: group_id };
    Ok((Credentials::new(ids, supplementary.into_iter().collect()), account.home))
}
