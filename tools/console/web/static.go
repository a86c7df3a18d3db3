package web

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"io/fs"
	"net/http"
	"sync"
)

//go:embed static
var static embed.FS

// Static serves the styles and scripts below /static/. They need no login.
func Static(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "max-age=31536000, immutable")
	http.FileServerFS(static).ServeHTTP(w, r)
}

// staticURL returns an address that changes with the files, so that browsers may keep them.
func staticURL(name string) string { return "/static/" + name + "?v=" + staticVersion() }

var staticVersion = sync.OnceValue(func() string {
	hash := sha256.New()
	names, _ := fs.Glob(static, "static/*") // embedded files cause no errors
	for _, name := range names {
		content, _ := static.ReadFile(name)
		hash.Write(content)
	}
	return hex.EncodeToString(hash.Sum(nil)[:6])
})
