//! Classes of characters: `[a-z]`, `\d`, `\p{Greek}`.

use super::byte_set::ByteSet;
use super::cursor::Cursor;
use super::{Re2Error, escape, syntax};

const POSIX: &[&str] = &[
    "alnum", "alpha", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print", "punct", "space", "upper", "word",
    "xdigit",
];

/// Unicode's general categories, and the scripts by their full names.
const GROUPS: &str = "Any C Cc Cf Co Cs L Ll Lm Lo Lt Lu M Mc Me Mn N Nd Nl No P Pc Pd Pe Pf Pi Po Ps S Sc Sk Sm So \
Adlam Ahom Anatolian_Hieroglyphs Arabic Armenian Avestan Balinese Bamum Bassa_Vah Batak Bengali Bhaiksuki \
Bopomofo Brahmi Braille Buginese Buhid Canadian_Aboriginal Carian Caucasian_Albanian Chakma Cham Cherokee \
Chorasmian Common Coptic Cuneiform Cypriot Cypro_Minoan Cyrillic Deseret Devanagari Dives_Akuru Dogra Duployan \
Egyptian_Hieroglyphs Elbasan Elymaic Ethiopic Georgian Glagolitic Gothic Grantha Greek Gujarati Gunjala_Gondi \
Gurmukhi Han Hangul Hanifi_Rohingya Hanunoo Hatran Hebrew Hiragana Imperial_Aramaic Inherited \
Inscriptional_Pahlavi Inscriptional_Parthian Javanese Kaithi Kannada Katakana Kawi Kayah_Li Kharoshthi \
Khitan_Small_Script Khmer Khojki Khudawadi Lao Latin Lepcha Limbu Linear_A Linear_B Lisu Lycian Lydian Mahajani \
Makasar Malayalam Mandaic Manichaean Marchen Masaram_Gondi Medefaidrin Meetei_Mayek Mende_Kikakui \
Meroitic_Cursive Meroitic_Hieroglyphs Miao Modi Mongolian Mro Multani Myanmar Nabataean Nag_Mundari Nandinagari \
New_Tai_Lue Newa Nko Nushu Nyiakeng_Puachue_Hmong Ogham Ol_Chiki Old_Hungarian Old_Italic Old_North_Arabian \
Old_Permic Old_Persian Old_Sogdian Old_South_Arabian Old_Turkic Old_Uyghur Oriya Osage Osmanya Pahawh_Hmong \
Palmyrene Pau_Cin_Hau Phags_Pa Phoenician Psalter_Pahlavi Rejang Runic Samaritan Saurashtra Sharada Shavian \
Siddham SignWriting Sinhala Sogdian Sora_Sompeng Soyombo Sundanese Syloti_Nagri Syriac Tagalog Tagbanwa Tai_Le \
Tai_Tham Tai_Viet Takri Tamil Tangsa Tangut Telugu Thaana Thai Tibetan Tifinagh Tirhuta Toto Ugaritic Vai \
Vithkuqi Wancho Warang_Citi Yezidi Yi Zanabazar_Square";

/// Instructions of the largest groups, and of all others.
const LARGE: (&[&str], u64) = (&["L", "Ll", "Lo", "Lu", "M", "Mn", "P", "Po", "S", "So", "Common"], 1750);
const SMALL: u64 = 450;
/// Instructions of a class of nearly all characters.
const NEGATED: u64 = 12;

/// The letters of `\d`, `\s` and `\w`, and their ranges.
const SHORTHANDS: [(char, &[(char, char)]); 3] = [
    ('d', &[('0', '9')]),
    ('s', &[('\t', '\n'), ('\x0c', '\r'), (' ', ' ')]),
    ('w', &[('0', '9'), ('A', 'Z'), ('_', '_'), ('a', 'z')]),
];

/// A class, or an item of one.
#[derive(Clone, Copy)]
pub(super) struct Class {
    /// Its number of instructions.
    pub(super) size: u64,
    /// `None` if it has a class of POSIX or Unicode, whose members are not listed here.
    pub(super) bytes: Option<ByteSet>,
}

impl Class {
    fn negated_if(self, is_negated: bool) -> Self {
        if is_negated { Self { size: self.size + NEGATED, bytes: self.bytes.map(ByteSet::negated) } } else { self }
    }
}

/// Reads a class in brackets.
pub(super) fn parse(rest: &mut Cursor<'_>, folds_case: bool) -> Result<Class, Re2Error> {
    let start = *rest;
    rest.skip(1);
    let is_negated = rest.skip_text("^");
    let (mut size, mut bytes) = (0, Some(ByteSet::NONE));
    let mut is_first = true;
    while is_first || !rest.skip_text("]") {
        is_first = false;
        let item = match posix(rest)? {
            Some(size) => Class { size, bytes: None },
            None => match parse_shorthand(rest)? {
                Some(item) => item,
                None => range(rest, start)?,
            },
        };
        size += item.size;
        bytes = bytes.zip(item.bytes).map(|(all, added)| all | if folds_case { added.folded() } else { added });
    }
    Ok(Class { size, bytes }.negated_if(is_negated))
}

/// Reads `[:alpha:]` or `[:^alpha:]`; `None` when none stands here.
fn posix(rest: &mut Cursor<'_>) -> Result<Option<u64>, Re2Error> {
    let mut ahead = *rest;
    if !ahead.skip_text("[:") {
        return Ok(None);
    }
    let Some(name) = ahead.before_posix_end() else { return Ok(None) };
    if !POSIX.contains(&name.strip_prefix('^').unwrap_or(name)) {
        return Err(syntax("invalid character class range", &rest.text()[..name.len() + 4]));
    }
    rest.skip(name.len() + 4);
    Ok(Some(NEGATED))
}

/// Reads `\d`, `\pL`, `\p{Greek}` and the like; `None` when none stands here.
pub(super) fn parse_shorthand(rest: &mut Cursor<'_>) -> Result<Option<Class>, Re2Error> {
    let start = *rest;
    if let Some(letter) = rest.text().strip_prefix('\\').and_then(|escaped| escaped.chars().next())
        && let Some((_, ranges)) = SHORTHANDS.iter().find(|(known, _)| known.eq_ignore_ascii_case(&letter))
    {
        rest.skip(2);
        let bytes = ranges.iter().fold(ByteSet::NONE, |all, (low, high)| all | ByteSet::range(*low, *high));
        return Ok(Some(Class { size: 4, bytes: Some(bytes) }.negated_if(letter.is_ascii_uppercase())));
    }
    if !rest.skip_text("\\p") && !rest.skip_text("\\P") {
        return Ok(None);
    }
    let name = if rest.skip_text("{") {
        rest.skip_past('}').map(|name| name.strip_prefix('^').unwrap_or(name))
    } else {
        let letter = *rest;
        rest.next().map(|_| letter.upto(*rest))
    };
    match name.filter(|name| GROUPS.split(' ').any(|known| known == *name)) {
        Some(name) => Ok(Some(Class { size: if LARGE.0.contains(&name) { LARGE.1 } else { SMALL }, bytes: None })),
        None => Err(syntax("invalid character class range", start.upto(*rest))),
    }
}

/// Reads `a` or `a-z`.
fn range(rest: &mut Cursor<'_>, class: Cursor<'_>) -> Result<Class, Re2Error> {
    let start = *rest;
    let low = character(rest, class)?;
    if !rest.starts_with("-") || rest.starts_with("-]") || rest.text() == "-" {
        return Ok(Class { size: low.len_utf8() as u64, bytes: Some(ByteSet::range(low, low)) });
    }
    rest.skip(1);
    let high = character(rest, class)?;
    if high < low {
        return Err(syntax("invalid character class range", start.upto(*rest)));
    }
    Ok(Class { size: if high.is_ascii() { 1 } else { NEGATED }, bytes: Some(ByteSet::range(low, high)) })
}

fn character(rest: &mut Cursor<'_>, class: Cursor<'_>) -> Result<char, Re2Error> {
    if rest.starts_with("\\") {
        return escape::parse(rest);
    }
    rest.next().ok_or_else(|| syntax("missing ]", class.text()))
}
