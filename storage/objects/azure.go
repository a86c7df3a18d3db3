package objects

import (
	"context"
	"crypto/hmac"
	"crypto/md5"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/crc64nvme"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// azureVersion is a version of the API that marks folders and encoded names in lists.
const azureVersion = "2021-12-02"

const azureCRCHeader = "X-Ms-Content-Crc64"

// azure is Azure Blob Storage. Exactly one of key, sas and token is set.
type azure struct {
	client             *client
	endpoint           *url.URL
	account, container string
	key                []byte
	sas                url.Values
	token              *renewal[string]
	// noCRC is set once the server has refused the checksum's header, as Azurite does. It then gets an MD5.
	noCRC atomic.Bool
}

func (a *azure) prepare(ctx context.Context, r request, out *http.Request) error {
	u := *a.endpoint
	if u.Path += "/" + a.container; r.key != "" {
		u.Path += "/" + r.key
	}
	query := url.Values{}
	maps.Copy(query, a.sas)
	maps.Copy(query, r.query)
	u.RawPath, u.RawQuery = s3utils.EncodePath(u.Path), encodeQuery(query)
	out.URL = &u
	if a.noCRC.Load() && out.Header.Get(azureCRCHeader) != "" {
		sum, err := digestInBase64(md5.New(), r.body)
		if err != nil {
			return permanent{err}
		}
		out.Header.Del(azureCRCHeader)
		out.Header.Set(md5Header, sum)
	}
	out.Header.Set("X-Ms-Version", azureVersion)
	out.Header.Set("X-Ms-Date", time.Now().UTC().Format(http.TimeFormat))
	if a.key != nil {
		out.Header.Set("Authorization", "SharedKey "+a.account+":"+a.sign(out, query))
	} else if a.token != nil {
		token, err := a.token.get(ctx)
		out.Header.Set("Authorization", "Bearer "+token)
		return err
	}
	return nil
}

// sign returns the signature of the scheme Shared Key. Azure's SDK exports its own only together with all of its calls.
func (a *azure) sign(r *http.Request, query url.Values) string {
	length := ""
	if r.ContentLength > 0 {
		length = strconv.FormatInt(r.ContentLength, 10)
	}
	// The empty lines are the standard headers that no request of this package has.
	lines := []string{r.Method, "", "", length, r.Header.Get(md5Header), r.Header.Get("Content-Type"), "", "", "", "", "", r.Header.Get("Range")}
	for _, name := range slices.Sorted(maps.Keys(r.Header)) {
		if strings.HasPrefix(name, "X-Ms-") {
			lines = append(lines, strings.ToLower(name)+":"+r.Header.Get(name))
		}
	}
	lines = append(lines, "/"+a.account+r.URL.EscapedPath())
	for _, name := range slices.Sorted(maps.Keys(query)) {
		lines = append(lines, name+":"+query.Get(name))
	}
	mac := hmac.New(sha256.New, a.key)
	mac.Write([]byte(strings.Join(lines, "\n")))
	return base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

func (a *azure) explain(r *refusal, response *http.Response, body []byte) *refusal {
	var e struct{ Code, Message string }
	_ = xml.Unmarshal(body, &e) // a proxy may answer with any text
	if r.code = response.Header.Get("X-Ms-Error-Code"); r.code == "" {
		r.code = e.Code
	}
	r.message, _, _ = strings.Cut(e.Message, "\n") // the other lines have an id and the time
	switch r.code {
	case "BlobNotFound":
		r.is = ErrNotFound
	case "ContainerNotFound":
		r.cure = "create the container, or correct its name"
	case "Crc64Mismatch", "Md5Mismatch":
		r.retriable = true
	case "FeatureNotSupported":
		if r.retriable = response.Request.Header.Get(azureCRCHeader) != ""; r.retriable {
			a.noCRC.Store(true)
		}
	case "BlobArchived":
		r.cure = "rehydrate the blob, and exclude the prefix from rules that archive blobs"
	case "InvalidAuthenticationInfo", "AuthenticationFailed":
		r.cure = "check the credentials, their expiry and the clock of this machine"
		if a.token != nil {
			a.token.forget()
			r.renewed = true
		}
	}
	return r
}

func (a *azure) download(key string) request { return request{method: http.MethodGet, key: key} }

func (a *azure) delete(ctx context.Context, keys []string) error {
	return deleteEach(ctx, a.client, keys)
}

func (a *azure) abortUploads(ctx context.Context, _ string, _ time.Time) (int, error) {
	return 0, ctx.Err()
}

type azurePage struct {
	XMLName    xml.Name `xml:"EnumerationResults"`
	NextMarker string
	Blobs      []struct {
		Name struct {
			Text    string `xml:",chardata"`
			Encoded bool   `xml:",attr"`
		}
		Size     int64     `xml:"Properties>Content-Length"`
		Modified timestamp `xml:"Properties>Last-Modified"`
		Type     string    `xml:"Properties>ResourceType"`
	} `xml:"Blobs>Blob"`
}

func (a *azure) listPage(ctx context.Context, prefix, token string) (list []Object, next string, err error) {
	query := url.Values{"restype": {"container"}, "comp": {"list"}, "maxresults": {"1000"}}
	if prefix != "" {
		query.Set("prefix", prefix)
	}
	if token != "" {
		query.Set("marker", token)
	}
	var page azurePage
	err = a.client.do(ctx, request{method: http.MethodGet, query: query}, func(response *http.Response) error {
		body, err := readDocument(response)
		if err == nil {
			page, err = decodeDocument[azurePage](xml.Unmarshal, body)
		}
		return err
	})
	for _, blob := range page.Blobs {
		if blob.Type == "directory" { // in an account with a hierarchical namespace
			continue
		}
		key := blob.Name.Text
		if decoded, err := url.PathUnescape(key); err == nil && blob.Name.Encoded {
			key = decoded
		}
		list = append(list, Object{Key: key, Size: blob.Size, Modified: blob.Modified.time})
	}
	return list, page.NextMarker, err
}

// put sends a body with the checksum that Azure verifies: CRC-64/NVME, with the lowest byte first.
func (a *azure) put(ctx context.Context, key string, query url.Values, header http.Header, body *io.SectionReader) error {
	sum, err := digest(crc64nvme.New(), body)
	if err != nil {
		return err
	}
	if slices.Reverse(sum); body.Size() > 0 {
		header.Set(azureCRCHeader, base64.StdEncoding.EncodeToString(sum))
	}
	return a.client.do(ctx, request{method: http.MethodPut, key: key, query: query, header: header, body: body}, azureConfirm)
}

// azureConfirm keeps the answer of some other web server from counting as a stored copy.
func azureConfirm(response *http.Response) error {
	if response.StatusCode != http.StatusCreated {
		return errors.New("the store did not confirm the upload: check the endpoint")
	}
	if sent := response.Request.Header; differs(sent, response.Header, azureCRCHeader) || differs(sent, response.Header, md5Header) {
		return errOtherChecksum
	}
	return nil
}

func (a *azure) putWhole(ctx context.Context, key string, body *io.SectionReader) error {
	return a.put(ctx, key, nil, http.Header{"X-Ms-Blob-Type": {"BlockBlob"}}, body)
}

func (a *azure) beginUpload(_ context.Context, key string) (upload, error) {
	return &azureUpload{azure: a, key: key, id: rand.Text()}, nil
}

// azureUpload is a series of blocks. Its id keeps them apart from the blocks of another upload of the same blob.
type azureUpload struct {
	azure   *azure
	key, id string
}

// blockID returns ids of equal length, as Azure demands.
func (u *azureUpload) blockID(number int) string {
	return base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%.24s%06d", u.id, number))
}

func (u *azureUpload) putPart(ctx context.Context, p part) error {
	return u.azure.put(ctx, u.key, url.Values{"comp": {"block"}, "blockid": {u.blockID(p.number)}}, http.Header{}, p.body)
}

// finish names the blocks as Latest, which also finds committed blocks. So the request may be repeated.
func (u *azureUpload) finish(ctx context.Context, parts int) error {
	list := []byte(xml.Header + "<BlockList>")
	for number := 1; number <= parts; number++ {
		list = fmt.Appendf(list, "<Latest>%s</Latest>", u.blockID(number))
	}
	r := request{method: http.MethodPut, key: u.key, query: url.Values{"comp": {"blocklist"}},
		header: http.Header{"Content-Type": {"application/xml"}}, body: bodyOf(append(list, "</BlockList>"...))}
	return u.azure.client.do(ctx, r, azureConfirm)
}

// abort has nothing to call. Azure discards uncommitted blocks after a week.
func (u *azureUpload) abort(context.Context) error { return nil }
