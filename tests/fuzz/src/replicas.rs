//! What somebody sends to the port of the replicas.

/// The body of the record of a request.
pub(crate) fn ask(data: &[u8]) {
    raft::is_request(data);
}

pub(crate) fn questions() -> Vec<Vec<u8>> {
    // The number of the question, then its fields.
    let join = [[7, 0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 0].as_slice(), b"abcd"].concat();
    let vote = [[1, 0, 0, 0].as_slice(), [0; 40].as_slice()].concat();
    let append = [[0, 0, 0, 0].as_slice(), [0; 64].as_slice()].concat();
    vec![join, vote, append, vec![9, 0, 0, 0], vec![3, 0, 0, 0]]
}
