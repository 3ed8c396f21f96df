//! Classes of characters: `[a-z]`, `\d`, `\p{Greek}`.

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

/// Reads a class in brackets; its number of instructions.
pub(super) fn parse(rest: &mut Cursor<'_>) -> Result<u64, Re2Error> {
    let start = *rest;
    rest.skip(1);
    let mut size = if rest.skip_text("^") { NEGATED } else { 0 };
    let mut is_first = true;
    while is_first || !rest.skip_text("]") {
        is_first = false;
        size += match posix(rest)? {
            Some(size) => size,
            None => match parse_shorthand(rest)? {
                Some(size) => size,
                None => range(rest, start)?,
            },
        };
    }
    Ok(size)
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
pub(super) fn parse_shorthand(rest: &mut Cursor<'_>) -> Result<Option<u64>, Re2Error> {
    let start = *rest;
    if ["\\d", "\\s", "\\w"].iter().any(|known| rest.skip_text(known)) {
        return Ok(Some(4));
    }
    if ["\\D", "\\S", "\\W"].iter().any(|known| rest.skip_text(known)) {
        return Ok(Some(NEGATED + 4));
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
        Some(name) if LARGE.0.contains(&name) => Ok(Some(LARGE.1)),
        Some(_) => Ok(Some(SMALL)),
        None => Err(syntax("invalid character class range", start.upto(*rest))),
    }
}

/// Reads `a` or `a-z`.
fn range(rest: &mut Cursor<'_>, class: Cursor<'_>) -> Result<u64, Re2Error> {
    let start = *rest;
    let low = character(rest, class)?;
    if !rest.starts_with("-") || rest.starts_with("-]") || rest.text() == "-" {
        return Ok(low.len_utf8() as u64);
    }
    rest.skip(1);
    let high = character(rest, class)?;
    if high < low {
        return Err(syntax("invalid character class range", start.upto(*rest)));
    }
    Ok(if high.is_ascii() { 1 } else { NEGATED })
}

fn character(rest: &mut Cursor<'_>, class: Cursor<'_>) -> Result<char, Re2Error> {
    if rest.starts_with("\\") {
        return escape::parse(rest);
    }
    rest.next().ok_or_else(|| syntax("missing ]", class.text()))
}
