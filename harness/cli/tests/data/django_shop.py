"""A Django site with a login form, whose token and session Django checks, and a list in pages."""

from wsgiref.simple_server import make_server

from django.conf import settings
from django.core.paginator import Paginator
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.shortcuts import redirect
from django.template.backends.utils import csrf_input
from django.urls import path


def login(request: HttpRequest) -> HttpResponse:
    if request.method == "GET":
        return HttpResponse(f"<form method='post'>{csrf_input(request)}<input name='name'></form>")
    request.session["name"] = request.POST["name"]
    return redirect("/items/")


def items(request: HttpRequest) -> HttpResponse:
    if "name" not in request.session:
        return redirect("/login")

    page = Paginator(range(45), 10).page(request.GET.get("page", 1))
    response = JsonResponse({"owner": request.session["name"], "items": list(page)})
    if page.has_next():
        response["Link"] = f'<{request.build_absolute_uri(f"?page={page.next_page_number()}")}>; rel="next"'
    return response


urlpatterns = [path("login", login), path("items/", items)]
settings.configure(
    ALLOWED_HOSTS=["*"],
    MIDDLEWARE=[
        "django.middleware.gzip.GZipMiddleware",
        "django.contrib.sessions.middleware.SessionMiddleware",
        "django.middleware.csrf.CsrfViewMiddleware",
    ],
    ROOT_URLCONF=__name__,
    SECRET_KEY="only for this test",
    SESSION_ENGINE="django.contrib.sessions.backends.signed_cookies",
)
make_server("", 8080, get_wsgi_application()).serve_forever()
