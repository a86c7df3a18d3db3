package main

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

const (
	storeURLSetting = "gregor.remote.storage.url"
	storageSetting  = "rsm.config.storage."
	storeBucket     = "tiered"

	s3KeyID, s3Secret      = "test", "test-secret"
	azureAccount, azureKey = "gregor", "dGVzdC1zZWNyZXQ="
)

// objectServer is a running server with one empty bucket.
type objectServer struct {
	endpoint string
	// settings make a broker use the bucket.
	settings map[string]string
}

// objectSoftware says how to install and start a server. Each server listens only on loopback and sends no telemetry.
type objectSoftware struct {
	folder  string // below the cache; it has the version in its name
	program string // below that folder
	// installer is the program that the command of install needs.
	installer string
	install   func(dir string) *exec.Cmd
	// configure completes the command, whose Dir is an empty folder. It returns a request that creates the bucket.
	configure func(t *c, cmd *exec.Cmd) (objectServer, func() *http.Request)
}

// runWithStore runs a case with a server of its own. It skips the case if the server cannot be installed here.
func (s *suite) runWithStore(name string, software objectSoftware, f func(*c, objectServer)) {
	if !s.filter.selects(name) {
		return
	}
	dir := filepath.Join(s.cache, "stores", software.folder)
	_, notInstalled := os.Stat(filepath.Join(dir, software.program))
	if _, err := exec.LookPath(software.installer); notInstalled != nil && err != nil {
		s.skip(name, software.installer+" is missing", 1)
		return
	}
	s.run(name, func(t *c) {
		if _, err := os.Stat(filepath.Join(dir, software.program)); err != nil {
			_, err := t.execFor(software.install(dir), "", 20*time.Minute)
			t.check(err)
		}
		data, err := os.MkdirTemp("", "gregor-store-")
		t.check(err)
		defer os.RemoveAll(data)
		var output bytes.Buffer
		cmd := exec.Command(filepath.Join(dir, software.program))
		cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = data, &output, &output, time.Second
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + data} // without the credentials and proxies of this machine
		server, createBucket := software.configure(t, cmd)
		t.check(cmd.Start())
		defer func() {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
			t.log = append(t.log, "the store's output:\n"+clip(output.String()))
		}()
		t.soon(func() { t.send(createBucket()) })
		f(t, server)
	})
}

func (t *c) send(r *http.Request) {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: waitLimit}
	response, err := client.Do(r)
	t.check(err)
	defer response.Body.Close()
	if response.StatusCode/100 != 2 {
		t.fatalf("%s %s: %s", r.Method, r.URL.Path, response.Status)
	}
}

func (t *c) request(method, address, body string) *http.Request {
	r, err := http.NewRequest(method, address, strings.NewReader(body))
	t.check(err)
	return r
}

func (t *c) freePorts(n int) (ports []string) {
	numbers, err := node.FreePorts(n)
	t.check(err)
	for _, number := range numbers {
		ports = append(ports, strconv.Itoa(number))
	}
	return ports
}

var seaweedFS = objectSoftware{
	folder: "seaweedfs-4.18", program: "bin/weed", installer: "micromamba",
	install: func(dir string) *exec.Cmd {
		return exec.Command("micromamba", "create", "-y", "-q", "-p", dir, "-c", "conda-forge", "seaweedfs=4.18")
	},
	configure: func(t *c, cmd *exec.Cmd) (objectServer, func() *http.Request) {
		identities := fmt.Sprintf(`{"identities":[{"name":"test","credentials":[{"accessKey":%q,"secretKey":%q}],"actions":["Admin","Read","Write","List"]}]}`, s3KeyID, s3Secret)
		t.check(os.WriteFile(filepath.Join(cmd.Dir, "s3.json"), []byte(identities), 0o600))
		cmd.Args = append(cmd.Args, "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.peers=none", "-master.telemetry=false",
			"-volume.max=40", "-master.volumeSizeLimitMB=256", "-s3", "-s3.port.iceberg=0", "-s3.config=s3.json")
		ports := t.freePorts(8)
		for i, part := range []string{"s3", "master", "volume", "filer"} {
			cmd.Args = append(cmd.Args, "-"+part+".port="+ports[2*i], "-"+part+".port.grpc="+ports[2*i+1])
		}
		return t.s3Server(ports[0])
	},
}

var minIO = objectSoftware{
	folder: "minio-2025.01.20.14.49.07", program: "bin/minio", installer: "micromamba",
	install: func(dir string) *exec.Cmd {
		return exec.Command("micromamba", "create", "-y", "-q", "-p", dir, "-c", "conda-forge", "minio-server=2025.01.20.14.49.07")
	},
	configure: func(t *c, cmd *exec.Cmd) (objectServer, func() *http.Request) {
		port := t.freePorts(1)[0]
		cmd.Args = append(cmd.Args, "server", "--quiet", "--address", "127.0.0.1:"+port, "data")
		cmd.Env = append(cmd.Env, "MINIO_ROOT_USER="+s3KeyID, "MINIO_ROOT_PASSWORD="+s3Secret, "MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CALLHOME_ENABLE=off")
		return t.s3Server(port)
	},
}

func (t *c) s3Server(port string) (objectServer, func() *http.Request) {
	endpoint := "http://127.0.0.1:" + port
	return objectServer{endpoint, map[string]string{
		storeURLSetting:                          "s3://" + storeBucket + "?endpoint=" + endpoint,
		storageSetting + "aws.access.key.id":     s3KeyID,
		storageSetting + "aws.secret.access.key": s3Secret,
	}}, func() *http.Request {
		r := t.request(http.MethodPut, endpoint+"/"+storeBucket, "")
		r.Header.Set("X-Amz-Content-Sha256", "UNSIGNED-PAYLOAD")
		keys := aws.Credentials{AccessKeyID: s3KeyID, SecretAccessKey: s3Secret}
		t.check(v4.NewSigner().SignHTTP(r.Context(), keys, r, "UNSIGNED-PAYLOAD", "s3", "us-east-1", time.Now()))
		return r
	}
}

var azurite = objectSoftware{
	folder: "azurite-3.35.0", program: "node_modules/.bin/azurite-blob", installer: "npm",
	install: func(dir string) *exec.Cmd {
		return exec.Command("npm", "install", "--prefix", dir, "--ignore-scripts", "--no-audit", "--no-fund", "--loglevel=error", "azurite@3.35.0")
	},
	configure: func(t *c, cmd *exec.Cmd) (objectServer, func() *http.Request) {
		port := t.freePorts(1)[0]
		cmd.Args = append(cmd.Args, "--blobHost", "127.0.0.1", "--blobPort", port, "--inMemoryPersistence", "--disableTelemetry", "--silent")
		cmd.Env = append(cmd.Env, "AZURITE_ACCOUNTS="+azureAccount+":"+azureKey)
		endpoint := "http://127.0.0.1:" + port + "/" + azureAccount
		return objectServer{endpoint, map[string]string{
			storeURLSetting:                      "azure://" + azureAccount + "/" + storeBucket + "?endpoint=" + endpoint,
			storageSetting + "azure.account.key": azureKey,
		}}, func() *http.Request {
			return t.request(http.MethodPut, endpoint+"/"+storeBucket+"?restype=container&"+azureSAS(), "")
		}
	},
}

// azureSAS returns a token that permits everything in Azurite's account.
func azureSAS() string {
	const permissions, services, resources, expiry, version = "rwdlac", "b", "sco", "2999-01-01T00:00:00Z", "2019-12-12"
	key, _ := base64.StdEncoding.DecodeString(azureKey)
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(strings.Join([]string{azureAccount, permissions, services, resources, "", expiry, "", "", version, ""}, "\n")))
	return url.Values{"sp": {permissions}, "ss": {services}, "srt": {resources}, "se": {expiry}, "sv": {version},
		"sig": {base64.StdEncoding.EncodeToString(mac.Sum(nil))}}.Encode()
}

var fakeGCS = objectSoftware{
	folder: "fake-gcs-server-1.56.1", program: "fake-gcs-server", installer: "go",
	install: func(dir string) *exec.Cmd {
		cmd := exec.Command("go", "install", "github.com/fsouza/fake-gcs-server@v1.56.1")
		cmd.Env = append(os.Environ(), "GOBIN="+dir)
		return cmd
	},
	configure: func(t *c, cmd *exec.Cmd) (objectServer, func() *http.Request) {
		port := t.freePorts(1)[0]
		endpoint := "http://127.0.0.1:" + port
		cmd.Args = append(cmd.Args, "-scheme=http", "-host=127.0.0.1", "-port="+port, "-backend=memory", "-external-url="+endpoint, "-log-level=error")
		return objectServer{endpoint, map[string]string{
			storeURLSetting:                         "gs://" + storeBucket + "?endpoint=" + endpoint,
			storageSetting + "gcs.credentials.json": `{"access_token":"test-token"}`,
		}}, func() *http.Request {
			return t.request(http.MethodPost, endpoint+"/storage/v1/b", `{"name":"`+storeBucket+`"}`)
		}
	},
}
