//! The names of months and weekdays, in English, German, French, Spanish, Italian, Portuguese, Dutch, the Scandinavian
//! languages, Polish and Russian. Each may be cut, as in `Sept.`.

pub(crate) const MONTHS: [&str; 12] = [
    "january januar jänner janvier enero gennaio janeiro januari stycznia styczeń января январь",
    "february februar février fevrier febrero febbraio fevereiro februari lutego luty февраля февраль",
    "march märz maerz mrz mars marzo março marco maart mrt marts marca marzec марта",
    "april avril abril aprile kwietnia kwiecień апреля апрель",
    "may mai mayo maggio maio mei maja мая май",
    "june juni juin junio giugno junho czerwca czerwiec июня июнь",
    "july juli juillet julio luglio julho lipca lipiec июля июль",
    "august août aout agosto augustus augusti sierpnia sierpień августа",
    "september septembre septiembre settembre setembro września wrzesień сентября сентябрь",
    "october oktober octobre octubre ottobre outubro października październik октября октябрь",
    "november novembre noviembre novembro listopada ноября ноябрь",
    "december dezember décembre decembre diciembre dicembre dezembro desember grudnia grudzień декабря декабрь",
];

/// From Monday on.
const WEEKDAYS: [&str; 7] = [
    "monday montag lundi lunes lunedì segunda-feira maandag måndag mandag poniedziałek понедельник",
    "tuesday dienstag mardi martes martedì terça-feira dinsdag tisdag tirsdag wtorek вторник",
    "wednesday mittwoch mercredi miércoles mercoledì quarta-feira woensdag onsdag środa среда",
    "thursday donnerstag jeudi jueves giovedì quinta-feira donderdag torsdag czwartek четверг",
    "friday freitag vendredi viernes venerdì sexta-feira vrijdag fredag piątek пятница",
    "saturday samstag samedi sábado sabato zaterdag lördag lørdag sobota суббота",
    "sunday sonntag dimanche domingo domenica zondag söndag søndag niedziela воскресенье",
];

/// The number of the only month that a word in lower case can mean.
pub(crate) fn month(word: &str) -> Option<i8> {
    let mut all = (1..).zip(MONTHS).filter(|(_, names)| begins_one(word, names, 3));
    all.next().filter(|_| all.next().is_none()).map(|(number, _)| number)
}

/// Whether a word in lower case can mean the weekday of this date.
pub(super) fn is_weekday_of(word: &str, day: jiff::civil::Date) -> bool {
    let at = day.weekday().to_monday_zero_offset().unsigned_abs();
    begins_one(word, WEEKDAYS[usize::from(at)], 2)
}

fn begins_one(word: &str, names: &str, letters_min: usize) -> bool {
    word.chars().count() >= letters_min && names.split(' ').any(|name| name.starts_with(word))
}
