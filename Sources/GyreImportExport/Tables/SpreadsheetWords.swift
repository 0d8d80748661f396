/// Words with which a spreadsheet recognizes a date, an amount or a truth value, in lower case.
///
/// The languages are Chinese, Czech, Danish, Dutch, English, Finnish, French, German, Greek, Hungarian, Indonesian,
/// Italian, Japanese, Korean, Norwegian, Polish, Portuguese, Russian, Spanish, Swedish and Turkish.
enum SpreadsheetWords {
    static let truths = Self.set(
        """
        true false wahr falsch vrai faux verdadero falso vero verdadeiro waar onwaar sant falskt sand falsk sann usann
        tosi epätosi prawda fałsz pravda nepravda igaz hamis doğru yanlış истина ложь σωστό λάθος 참 거짓 benar salah
        """)

    /// The leading letters of the currency symbols that begin with a letter.
    static let currencies = Self.set("r chf kr zł kč ft rp")

    /// Full and abbreviated names. A compound such as `segunda-feira` is represented by its first word.
    static let weekdays = Self.set(
        """
        sun sunday mon monday tue tuesday wed wednesday thu thursday fri friday sat saturday so sonntag mo montag di
        dienstag mi mittwoch do donnerstag fr freitag sa samstag dim dimanche lun lundi mar mardi mer mercredi jeu
        jeudi ven vendredi sam samedi dom domingo lunes martes mié miércoles jue jueves vie viernes sáb sábado
        domenica lunedì martedì mercoledì gio giovedì venerdì sab sabato seg segunda ter terça qua quarta qui quinta
        sex sexta zo zondag ma maandag dinsdag wo woensdag donderdag vr vrijdag za zaterdag sö söndag må måndag ti
        tisdag on onsdag to torsdag fredag lö lördag søn søndag man mandag tir tirsdag ons tor fre lør lørdag sø lø su
        sunnuntai maanantai tiistai ke keskiviikko torstai pe perjantai la lauantai niedz niedziela pon poniedziałek
        wt wtorek śr środa czw czwartek pt piątek sob sobota ne neděle po pondělí út úterý st středa čt čtvrtek pá
        pátek v vasárnap h hétfő k kedd sze szerda cs csütörtök p péntek szo szombat paz pazar pzt pazartesi sal salı
        çar çarşamba per perşembe cum cuma cmt cumartesi вс воскресенье пн понедельник вт вторник ср среда чт четверг
        пт пятница сб суббота κυρ κυριακή δευ δευτέρα τρι τρίτη τετ τετάρτη πεμ πέμπτη παρ παρασκευή σαβ σάββατο 日 日曜日
        月 月曜日 火 火曜日 水 水曜日 木 木曜日 金 金曜日 土 土曜日 星期日 一 星期一 二 星期二 三 星期三 四 星期四 五 星期五 六 星期六 일 일요일 월 월요일 화 화요일 수 수요일 목 목요일 금
        금요일 토 토요일 min minggu sen senin sel selasa rab rabu kam kamis jum jumat sabtu
        """)

    /// The full and abbreviated names of months, in each grammatical case that dates use.
    static let months = Self.set(
        """
        jan january feb february mar march apr april may jun june jul july aug august sep september oct october nov
        november dec december januar februar mär märz mai juni juli okt oktober dez dezember janv janvier févr février
        mars avr avril juin juil juillet août sept septembre octobre novembre déc décembre ene enero febrero marzo abr
        abril mayo junio julio ago agosto septiembre octubre noviembre dic diciembre gen gennaio febbraio aprile mag
        maggio giu giugno lug luglio set settembre ott ottobre dicembre janeiro fev fevereiro março maio junho julho
        setembro out outubro novembro dezembro januari februari mrt maart mei augustus maj augusti marts des desember
        tammi tammikuu helmi helmikuu maalis maaliskuu huhti huhtikuu touko toukokuu kesä kesäkuu heinä heinäkuu elo
        elokuu syys syyskuu loka lokakuu marras marraskuu joulu joulukuu tammikuun helmikuun maaliskuun huhtikuun
        toukokuun kesäkuun heinäkuun elokuun syyskuun lokakuun marraskuun joulukuun tammikuuta helmikuuta maaliskuuta
        huhtikuuta toukokuuta kesäkuuta heinäkuuta elokuuta syyskuuta lokakuuta marraskuuta joulukuuta i styczeń ii
        luty iii marzec iv kwiecień v vi czerwiec vii lipiec viii sierpień ix wrzesień x październik xi listopad xii
        grudzień stycznia lutego marca kwietnia maja czerwca lipca sierpnia września października listopada grudnia
        leden únor březen duben květen červen červenec srpen září říjen prosinec ledna února března dubna května
        června července srpna října listopadu prosince január február március április május június július augusztus
        szeptember október oca ocak şub şubat mart nis nisan mayıs haz haziran tem temmuz ağu ağustos eyl eylül eki
        ekim kas kasım ara aralık янв январь фев февраль мар март апр апрель май июн июнь июл июль авг август сен
        сентябрь окт октябрь ноя ноябрь дек декабрь января февраля марта апреля мая июня июля августа сентября октября
        ноября декабря ιαν ιανουαρίου φεβ φεβρουαρίου μαρ μαρτίου απρ απριλίου μαϊ μαΐου ιουν ιουνίου ιουλ ιουλίου αυγ
        αυγούστου σεπ σεπτεμβρίου οκτ οκτωβρίου νοε νοεμβρίου δεκ δεκεμβρίου 一月 二月 三月 四月 五月 六月 七月 八月 九月 十月 十一月 十二月
        maret agu agustus
        """)

    private static func set(_ words: String) -> Set<Substring> { Set(words.split(whereSeparator: \.isWhitespace)) }
}
