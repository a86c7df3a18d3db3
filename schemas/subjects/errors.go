package subjects

import (
	"errors"
	"fmt"
)

// Code is an error_code of the API. Its first three digits are the HTTP status.
type Code int

// The codes of Confluent's registry.
const (
	Forbidden         Code = 40301
	NoSubject         Code = 40401
	NoVersion         Code = 40402
	NoSchema          Code = 40403
	SubjectDeleted    Code = 40404
	SubjectNotDeleted Code = 40405
	VersionDeleted    Code = 40406
	VersionNotDeleted Code = 40407
	NoConfig          Code = 40408
	NoMode            Code = 40409
	Incompatible      Code = 409
	BadSchema         Code = 42201
	BadVersion        Code = 42202
	BadLevel          Code = 42203
	BadMode           Code = 42204
	NotPermitted      Code = 42205
	Referenced        Code = 42206
	BadSubject        Code = 42208
	TooLarge          Code = 42209
	BadRuleSet        Code = 42210
	ContextNotEmpty   Code = 42211
	StoreFailed       Code = 50001
	TimedOut          Code = 50002
)

// Status returns the HTTP status.
func (c Code) Status() int {
	if c > 999 {
		return int(c) / 100
	}
	return int(c)
}

// Error is the body of a response that reports a failure.
type Error struct {
	Code    Code   `json:"error_code"`
	Message string `json:"message"`
}

func (e *Error) Error() string { return e.Message }

// Errorf returns an *Error.
func Errorf(code Code, format string, args ...any) error {
	return &Error{code, fmt.Sprintf(format, args...)}
}

// CodeOf returns the code of an *Error, and 0 for other values.
func CodeOf(err error) Code {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return 0
}

// Clients compare the messages of the following errors, so they are those of other registries.

var errNoSchema = Errorf(NoSchema, "Schema not found")

func errNoSubject(subject string) error { return Errorf(NoSubject, "Subject '%s' not found.", subject) }

func errNoVersion(number int32) error { return Errorf(NoVersion, "Version %d not found.", number) }

func errBadVersion(version any) error {
	return Errorf(BadVersion, `The specified version '%v' is not a valid version id. Allowed values are between [1, 2^31-1] and the string "latest"`, version)
}

func errBadSubject(subject string) error {
	return Errorf(BadSubject, "The specified subject '%.200s' is not valid: use 1 to %d bytes of UTF-8 without control characters.", subject, maxNameBytes)
}
