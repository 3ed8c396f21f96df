//! Inputs modeled on what users publish, with the expected results. They are in a directory beside Kuma's cases.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;

use crate::fixtures::{convert, dataplanes, yaml};

#[test]
fn published_inputs_give_the_expected_resources() {
    let directory = std::env::var_os("KUMA_CASES").map(|cases| Path::new(&cases).join("../findings/kuma-2-inputs"));
    let Some(entries) = directory.and_then(|directory| directory.read_dir().ok()) else {
        return test_support::skip_optional("the inputs for Kuma 2.x are not beside KUMA_CASES");
    };
    let paths = entries.map(|entry| entry.expect("an entry").path().display().to_string());
    let cases: Vec<_> = paths.filter_map(|path| path.strip_suffix(".in.yaml").map(str::to_owned)).collect();
    assert!(!cases.is_empty());
    for case in cases {
        let [input, expected] =
            ["in", "out"].map(|end| yaml(&std::fs::read_to_string(format!("{case}.{end}.yaml")).expect("a file")));
        // Cases without Dataplanes describe their services in a comment.
        let has_dataplanes = input.iter().any(|document| document["type"] == "Dataplane");
        let mut conversion = convert(&[input.clone(), if has_dataplanes { Vec::new() } else { dataplanes() }].concat());
        conversion.documents.retain(|document| has_dataplanes || document["type"] != "Dataplane");
        // Its expected result is from before gateways could be converted.
        if case.ends_with("builtin-gateway") {
            assert_eq!((conversion.refusals, conversion.documents.len()), (Vec::new(), input.len()));
            continue;
        }
        let set = |documents: &[Value]| documents.iter().map(Value::to_string).collect::<BTreeSet<_>>();
        assert_eq!(
            conversion.refusals.len(),
            if expected.is_empty() { input.len() } else { 0 },
            "{case}: {conversion:?}"
        );
        assert_eq!(set(&conversion.documents), set(&expected), "{case}");
    }
}
