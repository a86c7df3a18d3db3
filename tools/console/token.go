package console

import (
	"net/http"
	"strings"

	"github.com/gregorbroker/gregor/internal/bearer"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// requireToken serves a request only if its path begins with the token, which it removes. So no page and no log line sees it.
//
// The token is not moved to a cookie, because a browser sends the cookies of localhost to the ports of all local users.
func requireToken(token string, w http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
	sent, _, hasSlash := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	if !bearer.Matches(sent, token) {
		http.Error(w, "Open the whole address that gregor console has printed. It changes with each start.",
			http.StatusForbidden)
		return
	}
	w.Header().Set("Referrer-Policy", "strict-origin") // the header Referer gets no path
	w = web.ExtendPrefix(w, "/"+token)
	if !hasSlash {
		http.Redirect(w, r, "/", http.StatusSeeOther)
		return
	}
	http.StripPrefix("/"+token, next).ServeHTTP(w, r)
}
