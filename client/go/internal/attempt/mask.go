package attempt

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
)

const (
	// Shorter texts occur by chance.
	secretBytesMin = 8
	// Output without a line break is shown in pieces of this size.
	lineBytesMax = 64 << 10
)

var (
	// scheme is the word before the secret part of the header `Authorization`.
	scheme      = regexp.MustCompile(`(?i)^(Bearer|Basic|Token)[ \t]+`)
	percentCode = regexp.MustCompile(`%[0-9A-F]{2}`)
)

// mask puts the name of each secret in its place.
type mask struct {
	// secrets has the longest form first, because it may contain a shorter one.
	secrets []secret
	// line is the last line of the output, which has not ended.
	line []byte
}

type secret struct{ form, shown string }

// add makes each line of the value a secret by itself.
func (m *mask) add(name, value string) {
	for line := range strings.Lines(value) {
		line = strings.TrimSpace(line)
		for _, part := range []string{line, scheme.ReplaceAllString(line, "")} {
			if len(part) < secretBytesMin {
				continue
			}
			for _, form := range formsOf(part) {
				if !slices.ContainsFunc(m.secrets, func(known secret) bool { return known.form == form }) {
					m.secrets = append(m.secrets, secret{form, "[secret " + name + "]"})
				}
			}
		}
	}
	slices.SortStableFunc(m.secrets, func(a, b secret) int { return len(b.form) - len(a.form) })
}

// text returns a whole text without its secrets.
func (m *mask) text(text string) string {
	for _, secret := range m.secrets {
		text = strings.ReplaceAll(text, secret.form, secret.shown)
	}
	return text
}

// take returns the part of the output that can be shown now. A secret may be split between two writes.
func (m *mask) take(data []byte) []byte {
	if len(m.secrets) == 0 {
		return data
	}
	m.line = append(m.line, data...)
	end := m.cut()
	if at := bytes.LastIndexByte(data, '\n'); at >= 0 {
		end = max(end, len(m.line)-len(data)+at+1)
	}
	if end == 0 {
		return nil
	}
	whole := string(m.line[:end])
	m.line = bytes.Clone(m.line[end:])
	return []byte(m.text(whole))
}

// rest returns the last line as far as it has come.
func (m *mask) rest() []byte { return []byte(m.text(string(m.line))) }

// cut finds a place in a long line that no secret lies across, whatever follows. It returns 0 for a short line.
func (m *mask) cut() int {
	end := len(m.line) - len(m.secrets[0].form)
	if end <= lineBytesMax {
		return 0
	}
	cut := end
	for _, secret := range m.secrets {
		from := max(0, end-len(secret.form)+1)
		if at := bytes.Index(m.line[from:], []byte(secret.form)); at >= 0 {
			cut = min(cut, from+at)
		}
	}
	return cut
}

// formsOf returns a line as it is, and as Go, shells, JSON and URLs quote it.
func formsOf(line string) []string {
	inside := func(quoted string) string { return quoted[1 : len(quoted)-1] }
	forms := []string{line, inside(strconv.Quote(line)), inside(strconv.QuoteToASCII(line)), strings.ReplaceAll(line, "'", `'\''`)}
	for _, escapesHTML := range []bool{false, true} {
		var buffer strings.Builder
		encoder := json.NewEncoder(&buffer)
		encoder.SetEscapeHTML(escapesHTML)
		// A string can always be encoded.
		_ = encoder.Encode(line)
		form := inside(strings.TrimSpace(buffer.String()))
		for _, form := range []string{form, asciiJSON(form)} {
			// The text handler of slog quotes a JSON document once more.
			forms = append(forms, form, strings.ReplaceAll(form, "/", `\/`), inside(strconv.Quote(form)))
		}
	}
	query := url.QueryEscape(line)
	password := strings.TrimPrefix(url.UserPassword("", line).String(), ":")
	for _, form := range []string{query, strings.ReplaceAll(query, "+", "%20"), url.PathEscape(line), password} {
		forms = append(forms, form, strings.ReplaceAll(form, "%2F", "/"), percentCode.ReplaceAllStringFunc(form, strings.ToLower))
	}
	return forms
}

func asciiJSON(text string) string {
	var ascii strings.Builder
	for _, unit := range utf16.Encode([]rune(text)) {
		if unit <= '~' {
			ascii.WriteByte(byte(unit))
		} else {
			fmt.Fprintf(&ascii, `\u%04x`, unit)
		}
	}
	return ascii.String()
}
