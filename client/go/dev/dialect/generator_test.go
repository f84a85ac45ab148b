package dialect

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
)

var zones = []string{"UTC", "Europe/Berlin", "America/New_York", "Asia/Kathmandu", "Australia/Sydney"}

// oddities has expressions that chance would seldom find.
var oddities = []string{
	"0 0 1 * ,", "0 0 , * 1",
	"", " ", "@", "@every", "@every ", "@every 1", "@every 0", "@every 0s", "@every -5m", "@every +5m", "@every 1d", "@every 999ms",
	"@every 1.5s", "@every .5h", "@every 1h 30m", "@every  1h", "@every 1h ", "@every 1µs", "@every 2562048h", "@EVERY 1h",
	"@Daily", "@daily ", " @daily", "@reboot", "@by-hand", "@minutely",
	"TZ=", "TZ=0", "TZ=TZ=TZ=", "CRON_TZ=UTC", "TZ= 0 9 * * *", "TZ=Mars/Base 0 9 * * *", "TZ=UTC TZ=UTC 0 9 * * *",
	"tz=UTC 0 9 * * *", " TZ=UTC 0 9 * * *", "TZ=UTC\t0 9 * * *", "TZ=Asia/Tokyo   @daily ", "CRON_TZ=Asia/Tokyo @every 7m",
	"* * * *", "* * * * * * *", " 0  9\t* * * ", "0 9 * * *\n", "0 0 * * 7", "0 0 L * *", "0 0 * * 5#2", "H * * * *", "0 0 15W * *",
	"0 0 30 2 *", "0 0 30 2 1", "0 0 29 2 *", "0 0 */1 * 1", "0 0 */2 * 1", "0 0 1-31 * 1", "0 0 1 * 0-6", "0 0 1 * */2", "0 0 *,5 * 1",
	"? ? ? ? ?", "*-5 * * * *", "?/5 * * * *", "/5 * * * *", "5/ * * * *", "*/0 * * * *", "*/90 * * * *", "1/2/3 * * * *", "1-2-3 * * * *",
	"+5 * * * *", "005 * * * *", "*/+5 * * * *", "1,,2 * * * *", ",1, * * * *", "0 0 * * SAT-SUN", "0 0 * * monday",
}

type field struct {
	low, high int
	names     []string
}

var fields = []field{
	{0, 59, nil}, {0, 59, nil}, {0, 23, nil}, {1, 31, nil},
	{1, 12, strings.Fields("jan FEB Mar apr MAY jun jul AUG sep oct Nov dec")},
	{0, 6, strings.Fields("sun MON Tue wed THU fri SAT")},
}

type generator struct{ *rand.Rand }

func (g generator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g generator) spec() string {
	var spec string
	switch g.IntN(12) {
	case 0:
		spec = g.pick("@yearly", "@annually", "@monthly", "@weekly", "@daily", "@midnight", "@hourly")
	case 1:
		spec = "@every "
		for range 1 + g.IntN(3) {
			spec += strconv.Itoa(g.IntN(100)) + g.pick("", "", ".5", ".999") + g.pick("h", "m", "s", "ms", "us", "ns")
		}
	default:
		var texts []string
		for _, field := range fields[g.IntN(2):] {
			texts = append(texts, g.list(field))
		}
		spec = strings.Join(texts, " ")
	}
	if g.IntN(5) == 0 {
		spec = g.misspelt(spec)
	}
	if g.IntN(5) == 0 {
		spec = g.pick("TZ=", "CRON_TZ=") + g.pick(zones...) + " " + spec
	}
	return spec
}

func (g generator) list(f field) string {
	if g.IntN(3) == 0 {
		return g.pick("*", "*", "?")
	}
	parts := []string{g.part(f)}
	for g.IntN(4) == 0 {
		parts = append(parts, g.part(f))
	}
	return strings.Join(parts, ",")
}

func (g generator) part(f field) string {
	first := f.low + g.IntN(f.high-f.low+1)
	last := first + g.IntN(f.high-first+1)
	text := g.pick("*", g.value(f, first), g.value(f, first), g.value(f, first)+"-"+g.value(f, last))
	if g.IntN(3) == 0 {
		text += fmt.Sprint("/", 1+g.IntN(1+g.IntN(f.high+2)))
	}
	return text
}

func (g generator) value(f field, number int) string {
	if f.names != nil && g.IntN(2) == 0 {
		return f.names[number-f.low]
	}
	return strconv.Itoa(number)
}

// misspelt inserts, drops or replaces one character.
func (g generator) misspelt(spec string) string {
	at := g.IntN(len(spec))
	return spec[:at] + g.pick("", "", "*", "?", "/", "-", ",", " ", "0", "7", "9", "L", "#", "+", ".") + spec[at+g.IntN(2):]
}
