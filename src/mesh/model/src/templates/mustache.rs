//! The templates of `kuma-dp run --dataplane-file` and `kumactl apply -v`: Mustache over plain text
//! variables.
//!
//! Variables are not escaped (the output is YAML, not HTML), so `{{ a }}`, `{{{ a }}}` and `{{& a }}`
//! are the same. A variable without a value is refused, and so are partials and changed delimiters. Go's templates, such as the
//! `{{ .Name }}` of a HostnameGenerator, pass unchanged.
//!
//! It is our own because the libraries escape HTML and read partials from the disk.

use std::collections::BTreeMap;

/// A template that cannot be rendered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {reason}")]
pub struct TemplateError {
    /// Line of the tag at violation, from 1.
    pub line: usize,
    /// What is wrong with it.
    pub reason: String,
}

/// Renders `template`; dotted names are looked up whole.
///
/// # Errors
/// Variables without a value, unclosed tags, unbalanced sections, partials and changed delimiters.
pub fn render(template: &str, variables: &BTreeMap<String, String>) -> Result<String, TemplateError> {
    let refuse = |at: usize, reason: String| TemplateError { line: template[..at].matches('\n').count() + 1, reason };
    let mut out = String::with_capacity(template.len());
    let mut sections = Vec::<Section<'_>>::new();
    let mut position = 0;
    while let Some(at) = template[position..].find("{{").map(|offset| position + offset) {
        let tag = Tag::read(&template[at..]).ok_or_else(|| refuse(at, "tag is not closed".to_owned()))?;
        let name = tag.name;
        let is_shown = sections.last().is_none_or(|section| section.is_shown);
        let value = variables.get(name).map(String::as_str).filter(|value| !value.is_empty());
        let is_in_comment = || template[..at].rsplit('\n').next().is_some_and(|it| it.trim_start().starts_with('#'));
        let replacement = match tag.sigil {
            Some('!') => "",
            Some('>') => return Err(refuse(at, "partials are not supported".to_owned())),
            Some('=') => return Err(refuse(at, "changing delimiters is not supported".to_owned())),
            _ if !variables.contains_key(name) && !is_variable_name(name) => tag.text,
            Some(sigil @ ('#' | '^')) => {
                if let Some(given) = find_misspelling(name, template, variables) {
                    let reason =
                        format!("the variable {name} is not set, but {given} is: correct that, or set {name}=false");
                    return Err(refuse(at, reason));
                }
                let is_true = value.is_some_and(|value| value != "false");
                sections.push(Section { name, at, is_shown: is_shown && is_true == (sigil == '#') });
                ""
            }
            Some('/') => match sections.pop() {
                Some(section) if section.name == name => "",
                Some(section) => return Err(refuse(at, format!("section {} is closed by {name}", section.name))),
                None => return Err(refuse(at, format!("section {name} was not opened"))),
            },
            _ if value.is_some() || !is_shown || is_in_comment() => value.unwrap_or(tag.text),
            _ => {
                let given = Vec::from_iter(variables.keys().map(String::as_str)).join(", ");
                let optional = ["{{#", name, "}} and {{/", name, "}}"].concat();
                let reason = format!(
                    "the variable {name} has no value (given: {given}): set it, or put an optional part between {optional}"
                );
                return Err(refuse(at, reason));
            }
        };
        if is_shown {
            out.extend([&template[position..at], replacement]);
        }
        position = at + tag.text.len();
    }
    match sections.pop() {
        Some(section) => Err(refuse(section.at, format!("section {} is not closed", section.name))),
        None => Ok(out + &template[position..]),
    }
}

/// A variable that the template does not use, and that differs by one letter from the missing variable of a section.
fn find_misspelling<'a>(name: &str, template: &str, variables: &'a BTreeMap<String, String>) -> Option<&'a String> {
    let is_used = |given: &str| {
        template.match_indices("{{").any(|(at, _)| Tag::read(&template[at..]).is_some_and(|tag| tag.name == given))
    };
    let mut similar = variables.keys().filter(|given| strsim::osa_distance(name, given) == 1);
    similar.find(|given| !variables.contains_key(name) && !is_used(given))
}

/// A section that is open.
struct Section<'a> {
    name: &'a str,
    /// Where its tag starts.
    at: usize,
    is_shown: bool,
}

struct Tag<'a> {
    /// All of it, with its braces.
    text: &'a str,
    sigil: Option<char>,
    name: &'a str,
}

impl<'a> Tag<'a> {
    /// Reads the tag at the start of a text; `None` if it is not closed.
    fn read(text: &'a str) -> Option<Self> {
        let close = if text.starts_with("{{{") { "}}}" } else { "}}" };
        let end = text.find(close)?;
        let inner = text[close.len()..end].trim();
        let sigil = inner.chars().next().filter(|c| "!#^/>=&".contains(*c) && close == "}}");
        Some(Self { text: &text[..end + close.len()], sigil, name: inner[sigil.map_or(0, char::len_utf8)..].trim() })
    }
}

/// Whether the content of a tag is a name, and no expression or keyword of Go's templates.
fn is_variable_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_alphanumeric() || c == '_')
        && name.chars().all(|c| c.is_alphanumeric() || "_.-/".contains(c))
        && !["else", "end"].contains(&name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(template: &str, expected: &str) {
        let variables = [("name", "web"), ("a.b", "x"), ("quote", "a&\"b\""), ("off", "false")];
        let variables = variables.into_iter().map(|(k, v)| (k.to_owned(), v.to_owned())).collect();
        assert_eq!(render(template, &variables).as_deref(), Ok(expected), "{template}");
    }

    #[test]
    fn variables_are_inserted_unescaped() {
        check("name: {{ name }}\n", "name: web\n");
        check("{{{quote}}} {{&quote}} {{quote}}", "a&\"b\" a&\"b\" a&\"b\"");
        check("{{ a.b }}", "x");
    }

    #[test]
    fn only_what_is_shown_needs_a_value() {
        check("[{{#missing}}{{ missing }}{{/missing}}{{! note }}]", "[]");
        check("  # port: {{ missing }}", "  # port: {{ missing }}");
    }

    #[test]
    fn templates_of_go_pass_unchanged() {
        let foreign = r#"{{ .Name }}.{{ label "a" }}{{ if .Zone }}z{{ else }}{{- .Mesh -}}{{ end }}{{/* note */}}"#;
        check(&format!("{{{{ name }}}}: {foreign}"), &format!("web: {foreign}"));
    }

    #[test]
    fn sections_follow_truth() {
        check("{{#name}}a{{/name}}{{^name}}b{{/name}}{{#off}}c{{/off}}{{^missing}}d{{/missing}}", "ad");
    }

    #[test]
    fn violations_name_the_line() {
        let variables = [("teams".to_owned(), "a".to_owned()), ("empty".to_owned(), String::new())].into();
        let error = |t: &str| render(t, &variables).unwrap_err().to_string();
        assert!(error("a\n{{ team }}").starts_with("line 2: the variable team has no value (given: empty, teams)"));
        assert!(error("{{ empty }}").starts_with("line 1: the variable empty has no value"));
        assert!(error("{{#taems}}a{{/taems}}").starts_with("line 1: the variable taems is not set, but teams is"));
        assert_eq!(render("{{#team}}a{{/team}}{{teams}}", &variables).as_deref(), Ok("a"));
        assert_eq!(error("a\n{{ b"), "line 2: tag is not closed");
        assert_eq!(error("{{#a}}"), "line 1: section a is not closed");
        assert_eq!(error("{{/a}}"), "line 1: section a was not opened");
        assert_eq!(error("{{> p}}"), "line 1: partials are not supported");
    }
}
