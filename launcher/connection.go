package main

// This file mirrors src/core/connection-tokens.ts. test/postgres/launcher.test.ts runs the same cases against both.

import (
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
)

// libpq does not decode "+" as a space.
func encode(text string) string {
	return strings.ReplaceAll(url.QueryEscape(text), "+", "%20")
}

func addToURL(address, option, pgOptions string) string {
	base, query, _ := strings.Cut(address, "?")
	parameters := strings.FieldsFunc(query, func(character rune) bool { return character == '&' })
	isOptions := func(parameter string) bool { return strings.HasPrefix(parameter, "options=") }
	for index, parameter := range parameters {
		if isOptions(parameter) {
			parameters[index] += encode(" " + option)
		}
	}
	if !slices.ContainsFunc(parameters, isOptions) {
		parameters = append(parameters, "options="+encode(pgOptions))
	}
	return base + "?" + strings.Join(parameters, "&")
}

func connectionVariables(variables []string, tokens string) (map[string]string, error) {
	option := "-c fenceline.tokens=" + tokens
	pgOptions := strings.TrimSpace(os.Getenv("PGOPTIONS") + " " + option)
	values := map[string]string{}
	for _, name := range variables {
		switch value := os.Getenv(name); {
		case name == "PGOPTIONS":
			values[name] = pgOptions
		case value == "":
			return nil, fmt.Errorf("%s is not set: set it to the database URL", name)
		case !strings.Contains(value, "://"):
			return nil, fmt.Errorf("%s is not a URL: use postgres://host/database, or name PGOPTIONS instead", name)
		default:
			values[name] = addToURL(strings.TrimSpace(value), option, pgOptions)
		}
	}
	return values, nil
}
