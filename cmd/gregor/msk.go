package main

import (
	"os"

	"github.com/gregorbroker/gregor/protocol/security/login"
	"github.com/gregorbroker/gregor/storage/objects/cloud"
)

func init() {
	login.OpenAWSKeys = func(options map[string]string, host string) (login.AWSKeys, error) {
		return cloud.OpenAWSIdentity(options, host, os.Getenv)
	}
}
