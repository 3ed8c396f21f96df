//! What somebody sends to the port of the replicas.

/// A question of a replica: its format, and the body of the record that it travels in.
pub(crate) fn ask(data: &[u8]) {
    let Some((format, body)) = data.split_first() else { return };
    raft::is_question(format % (raft::RaftSettings::FORMATS.end() + 1), body);
}

pub(crate) fn questions() -> Vec<Vec<u8>> {
    // The number of the question, then its fields.
    let join = [[1, 7, 0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 0].as_slice(), b"abcd"].concat();
    let vote = [[1, 1, 0, 0, 0].as_slice(), [0; 40].as_slice()].concat();
    let append = [[1, 0, 0, 0, 0].as_slice(), [0; 64].as_slice()].concat();
    vec![join, vote, append, vec![2, 9, 0, 0, 0], vec![1, 3, 0, 0, 0]]
}
