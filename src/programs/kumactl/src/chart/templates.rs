//! Helm's templates: Go's language, and functions that render other templates.

use std::sync::{Arc, OnceLock};

use gotmpl::{FuncMap, Template, TemplateError};
use serde_json::Value;

use super::files::PARTIALS;
use super::functions::{FUNCTIONS, from_template, to_template};

/// Renders a template with the partials of the chart.
pub(super) fn render(name: &str, source: &str, data: &Value) -> Result<String, TemplateError> {
    render_with(name, source, &to_template(data))
}

fn render_with(name: &str, source: &str, data: &gotmpl::Value) -> Result<String, TemplateError> {
    let own = Arc::new(OnceLock::new());
    let mut template = Template::new(name).funcs(functions(&own));
    for (_, partial) in PARTIALS {
        template = template.parse(partial)?;
    }
    let template = Arc::new(template.parse(source)?);
    // The functions hold it weakly, so it is freed.
    own.set(Arc::downgrade(&template)).ok();
    template.execute_to_string(data)
}

/// `own` is the template itself, once it is parsed.
fn functions(own: &Arc<OnceLock<std::sync::Weak<Template>>>) -> FuncMap {
    let mut functions = FuncMap::new();
    for (name, function) in FUNCTIONS {
        let call = move |args: &[gotmpl::Value]| {
            let args: Vec<_> = args.iter().map(from_template).collect();
            function(&args).map(|value| to_template(&value)).map_err(TemplateError::Exec)
        };
        functions.insert((*name).to_owned(), Arc::new(call));
    }
    let own = Arc::clone(own);
    let include = move |args: &[gotmpl::Value]| match args {
        [gotmpl::Value::String(name), data] => {
            let template = own.get().and_then(std::sync::Weak::upgrade);
            let template = template.ok_or_else(|| TemplateError::UndefinedTemplate(name.to_string()))?;
            Ok(gotmpl::Value::String(template.execute_template_to_string(name, data)?.into()))
        }
        _ => Err(TemplateError::Exec("include: expected a name and data".to_owned())),
    };
    functions.insert("include".to_owned(), Arc::new(include));
    let tpl = |args: &[gotmpl::Value]| match args {
        [gotmpl::Value::String(source), data] => Ok(gotmpl::Value::String(render_with("tpl", source, data)?.into())),
        _ => Err(TemplateError::Exec("tpl: expected a template and data".to_owned())),
    };
    functions.insert("tpl".to_owned(), Arc::new(tpl));
    functions
}
