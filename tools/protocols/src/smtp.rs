//! SMTP, as in RFC 5321. The commands of the *envelope* name the sender and the recipients, and then the client sends
//! the text of the mail. Only the reply to that text confirms anything.

/// The commands of section 4.1.1 that precede or abandon a mail.
const ENVELOPE: [&str; 5] = ["MAIL FROM:", "RCPT TO:", "DATA\r\n", "RSET\r\n", "NOOP\r\n"];

pub(crate) fn is_envelope(request: &[u8]) -> bool {
    let begins_with = |command: &str| {
        request.get(..command.len()).is_some_and(|start| start.eq_ignore_ascii_case(command.as_bytes()))
    };
    ENVELOPE.into_iter().any(begins_with)
}

/// Whether a request begins with a header field, such as `From: `. The text of a mail may take several writes.
pub(crate) fn begins_mail(request: &[u8]) -> bool {
    let name_length = request.iter().take_while(|byte| byte.is_ascii_alphabetic() || **byte == b'-').count();
    name_length > 0 && request[name_length..].starts_with(b": ")
}

/// Whether a request ends with the line that ends the text of a mail.
pub(crate) fn is_mail(request: &[u8]) -> bool {
    request.ends_with(b"\r\n.\r\n")
}
