//! The subset of Go's `text/template` that hostname and SPIFFE templates use: fields, strings, the
//! function `label`, a few of Go's own functions, pipes, parentheses, `if`/`else`, trim markers.
//!
//! It is our own because errors must have Go's words, and input from users needs limits on depth and length.

mod parser;

use std::collections::BTreeMap;

use parser::{End, Parser};

/// A template that cannot be parsed; the text is Go's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("template: :{line}: {reason}")]
pub struct ParseError {
    line: usize,
    reason: String,
}

/// A template that cannot be rendered with the given data. Names are truncated, because the error is kept for each service.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RenderError {
    /// The data has no such field.
    #[error("can't evaluate field {0}")]
    NoField(String),
    /// `label` was asked for a label that is absent.
    #[error("label {0} not found")]
    NoLabel(String),
    /// A function got the wrong number of arguments.
    #[error("wrong number of args for {function}: want {want} got {got}")]
    Arguments {
        /// Its name.
        function: &'static str,
        /// How many it takes.
        want: usize,
        /// How many it got.
        got: usize,
    },
    /// The template makes too much text.
    #[error("the template makes more than {TEXT_LEN_MAX} bytes of text")]
    TooLong,
}

/// How much text a template may make in total, in bytes: what it prints, and all that its functions take and return. A short
/// template could otherwise use up memory and time, since each function of a pipeline can double its text.
const TEXT_LEN_MAX: usize = 64 * 1024;

/// The longest template, in bytes. It is rendered for each service or proxy.
const SOURCE_LEN_MAX: usize = 4096;

/// A parsed template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GoTemplate {
    nodes: Vec<Node>,
}

/// What a template is rendered with.
pub struct Data<'a> {
    /// Fields by name, without the dot.
    pub fields: &'a BTreeMap<&'static str, String>,
    /// The value of `label "key"`; `None` is an error.
    pub label: &'a dyn Fn(&str) -> Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Node {
    Text(String),
    Print(Pipeline),
    If { condition: Pipeline, then: Vec<Node>, otherwise: Vec<Node> },
}

/// Commands of which each gets the result of the former as its last argument.
type Pipeline = Vec<Command>;

#[derive(Clone, Debug, PartialEq, Eq)]
enum Command {
    Value(Operand),
    Call(Function, Vec<Operand>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Operand {
    Text(String),
    Field(String),
    Nested(Pipeline),
    Call(Function),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Function {
    Label,
    Print,
    Printf,
    Eq,
    Ne,
    Not,
    And,
    Or,
}

impl Function {
    fn named(name: &str) -> Option<Self> {
        Some(match name {
            "label" => Self::Label,
            "print" => Self::Print,
            "printf" => Self::Printf,
            "eq" => Self::Eq,
            "ne" => Self::Ne,
            "not" => Self::Not,
            "and" => Self::And,
            "or" => Self::Or,
            _ => return None,
        })
    }

    fn call(self, arguments: &[String], data: &Data<'_>) -> Result<String, RenderError> {
        let want = |function: &'static str, want: usize| {
            if arguments.len() == want {
                Ok(())
            } else {
                Err(RenderError::Arguments { function, want, got: arguments.len() })
            }
        };
        let truth = |value: bool| if value { "true".to_owned() } else { String::new() };
        Ok(match self {
            Self::Label => {
                want("label", 1)?;
                (data.label)(&arguments[0]).ok_or_else(|| RenderError::NoLabel(format!("{:.320}", arguments[0])))?
            }
            Self::Print => arguments.concat(),
            Self::Printf => format_text(arguments),
            Self::Eq => {
                want("eq", 2)?;
                truth(arguments[0] == arguments[1])
            }
            Self::Ne => {
                want("ne", 2)?;
                truth(arguments[0] != arguments[1])
            }
            Self::Not => {
                want("not", 1)?;
                truth(arguments[0].is_empty())
            }
            Self::And => {
                arguments.iter().find(|a| a.is_empty()).or_else(|| arguments.last()).cloned().unwrap_or_default()
            }
            Self::Or => {
                arguments.iter().find(|a| !a.is_empty()).or_else(|| arguments.last()).cloned().unwrap_or_default()
            }
        })
    }
}

/// `printf` with `%s`, `%v`, `%q` and `%%`.
fn format_text(arguments: &[String]) -> String {
    let mut values = arguments.iter().skip(1);
    let mut out = String::new();
    let mut format = arguments.first().map(String::as_str).unwrap_or_default().chars();
    while let Some(c) = format.next() {
        if c != '%' {
            out.push(c);
            continue;
        }
        match format.next() {
            Some('%') => out.push('%'),
            Some('q') => out.push_str(&format!("{:?}", values.next().map(String::as_str).unwrap_or_default())),
            Some(verb @ ('s' | 'v')) => match values.next() {
                Some(value) => out.push_str(value),
                None => out.push_str(&format!("%!{verb}(MISSING)")),
            },
            Some(other) => out.push_str(&format!("%!{other}(string)")),
            None => out.push_str("%!(NOVERB)"),
        }
    }
    out
}

impl GoTemplate {
    /// Parses a template.
    ///
    /// # Errors
    /// Go's words for the first violation.
    pub fn parse(text: &str) -> Result<Self, ParseError> {
        if text.len() > SOURCE_LEN_MAX {
            return Err(ParseError { line: 1, reason: format!("must not be longer than {SOURCE_LEN_MAX} bytes") });
        }
        let mut parser = Parser::new(text);
        let (nodes, end) = parser.nodes()?;
        match end {
            End::Text => Ok(Self { nodes }),
            End::Else => Err(parser.error("unexpected {{else}}")),
            End::Close => Err(parser.error("unexpected {{end}}")),
        }
    }

    /// Renders the template.
    ///
    /// # Errors
    /// When a field or a label is missing, or a function is misused.
    pub fn render(&self, data: &Data<'_>) -> Result<String, RenderError> {
        let mut renderer = Renderer { data, out: String::new(), remaining: TEXT_LEN_MAX };
        renderer.render(&self.nodes)?;
        Ok(renderer.out)
    }
}

struct Renderer<'a> {
    data: &'a Data<'a>,
    out: String,
    /// How many bytes of text may still be made.
    remaining: usize,
}

impl Renderer<'_> {
    fn render(&mut self, nodes: &[Node]) -> Result<(), RenderError> {
        for node in nodes {
            match node {
                Node::Text(text) => {
                    self.count(text)?;
                    self.out.push_str(text);
                }
                Node::Print(pipeline) => {
                    let text = self.evaluate(pipeline)?;
                    self.out.push_str(&text);
                }
                Node::If { condition, then, otherwise } => {
                    let branch = if self.evaluate(condition)?.is_empty() { otherwise } else { then };
                    self.render(branch)?;
                }
            }
        }
        Ok(())
    }

    fn evaluate(&mut self, pipeline: &[Command]) -> Result<String, RenderError> {
        let mut piped = None;
        for command in pipeline {
            let value = match command {
                Command::Value(operand) => self.resolve(operand)?,
                Command::Call(function, operands) => {
                    let mut arguments = operands.iter().map(|o| self.resolve(o)).collect::<Result<Vec<_>, _>>()?;
                    arguments.extend(piped.take());
                    self.call(*function, &arguments)?
                }
            };
            piped = Some(value);
        }
        Ok(piped.unwrap_or_default())
    }

    fn resolve(&mut self, operand: &Operand) -> Result<String, RenderError> {
        let text = match operand {
            Operand::Text(text) => text.clone(),
            Operand::Field(name) => {
                let field = self.data.fields.get(name.as_str());
                field.cloned().ok_or_else(|| RenderError::NoField(format!("{name:.320}")))?
            }
            Operand::Nested(pipeline) => return self.evaluate(pipeline),
            Operand::Call(function) => return self.call(*function, &[]),
        };
        self.count(&text)?;
        Ok(text)
    }

    fn call(&mut self, function: Function, arguments: &[String]) -> Result<String, RenderError> {
        let text = function.call(arguments, self.data)?;
        self.count(&text)?;
        Ok(text)
    }

    /// Counts text that was made; each piece costs a little even when it is empty.
    fn count(&mut self, text: &str) -> Result<(), RenderError> {
        self.remaining = self.remaining.checked_sub(text.len() + 1).ok_or(RenderError::TooLong)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn rendered(template: &str) -> Result<String, String> {
        let fields = BTreeMap::from([("Mesh", "default".to_owned()), ("Zone", String::new())]);
        let label = |key: &str| (key == "app").then(|| "web".to_owned());
        let data = Data { fields: &fields, label: &label };
        let template = GoTemplate::parse(template).map_err(|e| e.to_string())?;
        template.render(&data).map_err(|e| e.to_string())
    }

    #[test]
    fn templates_render_as_in_go() {
        for (template, expected) in [
            ("plain", "plain"),
            ("{{ .Mesh }}.mesh.local", "default.mesh.local"),
            ("{{.Mesh}}.{{.Zone}}.x", "default..x"),
            (r#"{{ label "app" }}"#, "web"),
            (r#"{{ "app" | label }}"#, "web"),
            (r#"{{ label `app` | printf "%s-%q" .Mesh }}"#, "default-\"web\""),
            ("a {{- .Mesh -}} b", "adefaultb"),
            ("{{/* nothing */}}x", "x"),
            ("{{ if .Zone }}z{{ else }}{{ .Mesh }}{{ end }}", "default"),
            (r#"{{ if eq .Mesh "default" }}d{{ end }}"#, "d"),
            (r#"{{ print (label "app") .Mesh }}"#, "webdefault"),
            (r"{{ or .Zone .Mesh }}", "default"),
        ] {
            assert_eq!(rendered(template).as_deref(), Ok(expected), "{template}");
        }
    }

    #[test]
    fn violations_are_told_in_words_of_go() {
        for (template, message) in [
            ("{{ .Mesh", "template: :1: unclosed action"),
            ("{{ }}", "template: :1: missing value for command"),
            ("{{ lower .Mesh }}", "template: :1: function \"lower\" not defined"),
            ("\n{{ .Mesh } }}", "template: :2: unexpected \"}\" in command"),
            ("{{ .Mesh} }}", "template: :1: unexpected \"}\" in operand"),
            ("{{ \"x }}", "template: :1: unterminated quoted string"),
            ("{{ end }}", "template: :1: unexpected {{end}}"),
            ("{{ if .Mesh }}", "template: :1: unexpected EOF"),
            ("{{ .Nope }}", "can't evaluate field Nope"),
            ("{{ label \"x\" }}", "label x not found"),
            ("{{ label }}", "wrong number of args for label: want 1 got 0"),
        ] {
            assert_eq!(rendered(template).unwrap_err(), message, "{template}");
        }
    }

    #[test]
    fn short_templates_make_no_long_texts() {
        let quoted = r#" | printf "%q""#;
        let doubled = format!("{{{{ .Mesh{} }}}}", quoted.repeat(40));
        let long = format!(".Mesh{}", quoted.repeat(11));
        let unseen = format!("{{{{ if {long} }}}}{{{{ end }}}}").repeat(20);
        let field = |len| format!("{{{{ .{} }}}}", "X".repeat(len));
        for failing in [field(4000), field(1 << 20), format!("{{{{ {long} | label }}}}"), "x".repeat(5000)] {
            assert!(rendered(&failing).unwrap_err().len() < 400);
        }
        for template in [doubled, unseen] {
            assert_eq!(rendered(&template), Err(RenderError::TooLong.to_string()));
        }
    }

    #[test]
    fn deep_templates_are_refused() {
        let brackets = format!("{{{{ {}.Mesh{} }}}}", "(".repeat(1000), ")".repeat(1000));
        for template in [brackets, "{{if .Mesh}}".repeat(200) + &"{{end}}".repeat(200)] {
            assert!(rendered(&template).unwrap_err().contains("nested too deep"));
        }
    }

    proptest! {
        #[test]
        fn no_text_makes_the_parser_panic(template in "(\\{\\{|\\}\\}|[ -~]|\n|\\(|if |end|\\||\"|é){0,60}") {
            drop(rendered(&template));
        }
    }
}
