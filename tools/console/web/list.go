package web

import (
	"slices"
	"strconv"
	"strings"
)

// pageSize is the number of rows on one page of a list.
const pageSize = 50

// Paging describes the part of a list that a page shows.
type Paging struct {
	Total    int // rows of the whole list
	Matching int // rows that match the filter
	Page     int // from 1
}

// Orders are the orders of a list, by the key of their [SortHeader].
type Orders[T any] map[string]func(a, b T) int

// List returns the rows that the parameters q, sort and page select. A row matches if its text contains every word
// of q, in any case. Equal rows keep their order. A list without a filter has no text. Details that are expensive should be read
// only for the result.
func List[T any](r *Request, all []T, text func(T) string, orders Orders[T]) ([]T, Paging) {
	words := strings.Fields(strings.ToLower(r.Param("q")))
	rows := slices.DeleteFunc(slices.Clone(all), func(row T) bool {
		return text != nil && slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(strings.ToLower(text(row)), word) })
	})
	key, descending := strings.CutPrefix(r.Param("sort"), "-")
	if order := orders[key]; order != nil && descending {
		slices.SortStableFunc(rows, func(a, b T) int { return order(b, a) })
	} else if order != nil {
		slices.SortStableFunc(rows, order)
	}
	p := Paging{Total: len(all), Matching: len(rows)}
	page, _ := strconv.Atoi(r.Param("page"))
	p.Page = min(max(page, 1), p.pages())
	return rows[p.first():p.end()], p
}

func (p Paging) pages() int { return max((p.Matching+pageSize-1)/pageSize, 1) }
func (p Paging) first() int { return (p.Page - 1) * pageSize }
func (p Paging) end() int   { return min(p.Page*pageSize, p.Matching) }

// sortState returns the value of aria-sort for a column, and the value of the parameter sort after a click.
// A column of numbers begins with the largest.
func sortState(current, key string, numeric bool) (state, next string) {
	switch {
	case current == key:
		return "ascending", "-" + key
	case current == "-"+key:
		return "descending", key
	case numeric:
		return "none", "-" + key
	}
	return "none", key
}
